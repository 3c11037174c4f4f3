package admin

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestCompactOnANodeWithoutPurge checks a release that can compact but not purge. Such a node refuses every request
// field, so a plain compaction must send none.
func TestCompactOnANodeWithoutPurge(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		mux := http.NewServeMux()
		mux.HandleFunc("POST /v1/compact", func(w http.ResponseWriter, r *http.Request) {
			d := json.NewDecoder(r.Body)
			d.DisallowUnknownFields()
			if err := d.Decode(new(struct{})); err != nil {
				httpd.WriteJSON(w, http.StatusBadRequest, &Error{Message: "invalid JSON request: " + err.Error()})
				return
			}
			respond(w, raftstore.Compacted{})
		})
		l := testutil.Listen(t, "tcp")
		server := &http.Server{Handler: mux}
		go server.Serve(l) // stopped by the deferred Close
		defer server.Close()
		client := NewClient(testutil.At(t, l).Dial)
		defer client.Close()

		_, err := client.Compact(t.Context())
		testutil.OK(t, err)
		if _, err := client.Purge(t.Context()); err == nil {
			t.Error("Purge has succeeded on a node that only compacts")
		}
	})
}
