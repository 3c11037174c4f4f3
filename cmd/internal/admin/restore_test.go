package admin

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestRestoreOptionsAreChecked(t *testing.T) {
	with, err := parseRestoreOptions(url.Values{"skip_db": {"7,1-2", "2"}, "reassign_db": {"63"}})
	if err != nil || !slices.Equal(with.Skip, []int{1, 2, 7}) || !slices.Equal(with.Reassign, []int{63}) {
		t.Errorf("got %+v, %v", with, err)
	}
	for _, name := range []string{"skip_db", "reassign_db"} {
		for _, list := range []string{"", "64", "1,", "2-1", "shop"} {
			if _, err := parseRestoreOptions(url.Values{name: {list}}); err == nil {
				t.Errorf("%s=%s is accepted", name, list)
			}
		}
	}
}

// TestOlderNodeCannotIgnoreSkippedDatabases uses a node that, like release 0.19.0, has only the route without
// databases.
func TestOlderNodeCannotIgnoreSkippedDatabases(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, _ *http.Request) {
			respond(w, raftstore.Status{Node: "n1", Role: raftstore.RoleLeader})
		})
		mux.HandleFunc("POST /v1/restore", func(w http.ResponseWriter, _ *http.Request) {
			respond(w, raftstore.Restored{})
		})
		l := testutil.Listen(t, "tcp")
		server := &http.Server{Handler: mux}
		go server.Serve(l) // stopped by the deferred Close
		defer server.Close()
		client := NewClient(func(ctx context.Context) (net.Conn, error) {
			return testutil.NetworkOf(t).Dial(ctx, l.Addr().String())
		})
		defer client.Close()

		_, err := client.Restore(t.Context(), strings.NewReader("backup"), true)
		testutil.OK(t, err)
		_, err = client.RestoreWith(t.Context(), strings.NewReader("backup"), raftstore.RestoreOptions{Skip: []int{1}})
		if err == nil || !strings.Contains(err.Error(), `does not support "restore-databases"`) {
			t.Errorf("got the error %v", err)
		}
	})
}
