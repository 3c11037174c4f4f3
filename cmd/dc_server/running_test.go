package main

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// checkAgainst checks flags against a running node that has the given status, and returns the log.
func checkAgainst(t *testing.T, flags string, status raftstore.Status) string {
	socket := testutil.Listen(t, "unix")
	node := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(status)
	})}
	go node.Serve(socket)
	t.Cleanup(func() { node.Close() })

	var log strings.Builder
	o := parseWith(t, flags+" -admin UNIX:"+socket.Addr().String())
	testutil.OK(t, o.checkRunningStore(t.Context(), slog.New(slog.NewTextHandler(&log, nil))))
	return log.String()
}

func TestCheckWarnsOfUndecryptableData(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, items := range []int{0, 3} {
			status := raftstore.Status{Role: "leader"}
			status.Undecryptable = items
			log := checkAgainst(t, "-sessions 1000", status)
			if strings.Contains(log, "cannot decrypt") != (items > 0) {
				t.Errorf("with %d undecryptable items, the log is %q", items, log)
			}
		}
	})
}
