package admin

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestClientWithOlderNode checks that, if a node does not know a route or a request field, the client's error names the
// node's version and suggests an upgrade.
func TestClientWithOlderNode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, _ *http.Request) {
			respond(w, raftstore.Status{Node: "n1", Role: raftstore.RoleLeader,
				Process: raftstore.Process{Version: "6861b53"}})
		})
		mux.HandleFunc("POST /v1/grant", func(w http.ResponseWriter, _ *http.Request) {
			httpd.WriteJSON(w, http.StatusBadRequest,
				&Error{Message: `invalid JSON request: json: unknown field "name"`})
		})
		l := testutil.Listen(t, "tcp")
		server := &http.Server{Handler: mux}
		go server.Serve(l) // stopped by the deferred Close
		defer server.Close()
		client := NewClient(testutil.At(t, l).Dial)
		defer client.Close()
		_, err := client.Compact(t.Context())
		for what, err := range map[string]error{"compact": err, "name": client.Grant(t.Context(), "n9")} {
			var said *Error
			if !errors.As(err, &said) || said.Message != `n1 runs 6861b53, which does not support "`+what+`"` ||
				!strings.Contains(said.Hint, "Upgrade the node") {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
}
