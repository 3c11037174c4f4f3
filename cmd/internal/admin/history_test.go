package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestHistory checks that the history has a series per member, has a gap while a member is down, and covers at most an
// hour.
func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &fakeNode{members: healthyMembers()}
		s := NewServer(node, slog.New(slog.DiscardHandler))
		record := func(d time.Duration) History {
			ctx, cancel := context.WithTimeout(t.Context(), d+time.Second)
			defer cancel()
			s.RecordHistory(ctx)
			return s.recorder.history()
		}
		Stats(node.members[1].Recent).Rate, Stats(node.members[2].Recent).Rate = 20, 30
		record(historyStep)
		node.members[1] = raftstore.Member{Name: "n2", Role: raftstore.RoleUnreachable}
		h := record(historyStep)
		for i, want := range map[int]string{1: "[20,null]", 2: "[30,30]"} {
			got, err := json.Marshal(h.Nodes[i].Series["requests_per_second"])
			testutil.OK(t, err)
			if string(got) != want {
				t.Errorf("%s: got %s, want %s", h.Nodes[i].Name, got, want)
			}
		}
		if h = record(time.Hour); h.Samples != historyLength || len(h.Nodes) != 2 {
			t.Errorf("after an hour: %d samples of %d nodes", h.Samples, len(h.Nodes))
		}
	})
}
