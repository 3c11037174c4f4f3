package main

import (
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/raftstore"
)

// TestCheckOfLevels checks that "dc_admin check" tolerates an unfinished rolling upgrade for an hour. A member that is
// too old to read the cluster's data format must be reported immediately.
func TestCheckOfLevels(t *testing.T) {
	level := func(now, reads int) func(*raftstore.Process) {
		return func(p *raftstore.Process) { p.Level, p.ReadsLevel = now, reads }
	}
	for name, try := range map[string]struct {
		members [3]func(*raftstore.Process)
		held    time.Duration // how long the cluster has been waiting to move to a newer data format
		want    string
	}{
		"in the middle": {[3]func(*raftstore.Process){level(0, 9), level(9, 10), level(9, 10)}, time.Minute, ""},
		"forgotten": {[3]func(*raftstore.Process){level(0, 9), level(9, 10), level(9, 10)}, 2 * time.Hour,
			"upgrade unfinished for over an hour: the cluster is at level 9, could be 10: n1 reads 9\n"},
		"left behind": {[3]func(*raftstore.Process){level(9, 9), level(10, 10), level(10, 10)}, 0,
			"n1: supports only format level 9, but the cluster writes level 10: it receives no updates until you " +
				"upgrade it\n"},
	} {
		runSerialBubble(t, name, func(t *testing.T) {
			f := healthyNode()
			for i, set := range try.members {
				set(&f.members[i].Process)
			}
			f.status.Process = f.members[1].Process
			if try.held > 0 {
				since := time.Now().Add(-try.held)
				f.status.LevelHeld, f.status.LevelHeldSince = "n1 reads 9", &since
			}
			serve(t, f)
			if out, status := runCheck(t); out != try.want || (status == 0) != (try.want == "") {
				t.Errorf("exit status %d, got\n%swant\n%s", status, out, try.want)
			}
		})
	}
}

func TestStatusOfLevels(t *testing.T) {
	held := raftstore.Status{LevelHeld: "n1 reads 9, n3 holds it"}
	held.Level, held.ReadsLevel = 9, 10
	risen := raftstore.Status{}
	risen.Level, risen.ReadsLevel = 10, 10
	for want, s := range map[string]raftstore.Status{
		"":   {Role: admin.RoleMemory},
		"10": risen,
		"9, could be 10: n1 reads 9, n3 holds it": held,
	} {
		if got := admin.Level(s); got != want || strings.Contains(got, "\n") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
