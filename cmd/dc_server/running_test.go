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

func TestCheckWarnsOfUndecryptableData(t *testing.T) {
	for _, items := range []int{0, 3} {
		socket := testutil.Listen(t, "unix")
		status := raftstore.Status{Role: "leader"}
		status.Undecryptable = items
		node := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(status)
		})}
		go node.Serve(socket)
		t.Cleanup(func() { node.Close() })

		var log strings.Builder
		o := parseWith(t, "-sessions 1000 -admin UNIX:"+socket.Addr().String())
		testutil.OK(t, o.checkRunningStore(t.Context(), slog.New(slog.NewTextHandler(&log, nil))))
		if strings.Contains(log.String(), "cannot decrypt") != (items > 0) {
			t.Errorf("with %d undecryptable items, the log is %q", items, &log)
		}
	}
}
