package proxy

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/clusterid"
)

func TestChooseHome(t *testing.T) {
	const old, other, successor clusterid.ID = 1, 2, 3
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	timing := homeTiming{startup: time.Second, followAfter: 10 * time.Second, redial: 3 * time.Second}
	ago := func(seconds time.Duration) time.Time { return now.Add(-seconds * time.Second) }
	// servers returns the tally of n servers that have been connected for the given number of seconds.
	servers := func(n int, group clusterid.ID, seconds time.Duration) tally {
		t := tally{group: group, servers: n, votes: n, since: ago(seconds)}
		if group == successor {
			t.predecessor = old
		}
		return t
	}
	emptied := func(n int, seconds time.Duration) tally { return tally{servers: n, since: ago(seconds)} }
	// at returns a home that was chosen, and last responded, the given number of seconds ago.
	at := func(group clusterid.ID, seconds time.Duration) home {
		return home{group: group, used: group, chosen: true, chosenAt: ago(seconds), heardAt: ago(seconds)}
	}
	provisionally := func(h home) home { h.provisional = true; return h }
	wasStandalone := home{group: independent, used: old, chosen: true, heardAt: ago(60)}

	type outcome struct {
		group                      clusterid.ID
		moved, provisional, redial bool
	}
	for _, c := range []struct {
		name            string
		home            home
		groups          []tally // of a list of three servers
		untried, atHome int
		want            outcome
	}{
		{"1: one server of three", home{}, []tally{servers(1, old, 60)}, 2, 0, outcome{}},
		{"1: a majority", home{}, []tally{servers(2, old, 0)}, 1, 0, outcome{group: old, moved: true}},
		{"1: all were tried", home{}, []tally{servers(1, old, 0), emptied(2, 0)}, 0, 0,
			outcome{group: old, moved: true, provisional: true}},
		{"1: an independent server waits", home{}, []tally{servers(1, independent, 0)}, 2, 1, outcome{}},
		{"1: but only briefly", home{}, []tally{servers(1, independent, 1)}, 2, 1,
			outcome{moved: true, provisional: true}},

		{"2: the home gains a majority", provisionally(at(old, 60)), []tally{servers(2, old, 0)}, 0, 2,
			outcome{group: old}},
		{"2: another cluster has a majority", provisionally(at(old, 60)),
			[]tally{servers(1, old, 60), servers(2, other, 0)}, 0, 1, outcome{group: other, moved: true}},
		{"2: another cluster has a tie", provisionally(at(old, 60)),
			[]tally{servers(1, other, 0), servers(1, old, 60)}, 0, 1, outcome{group: old, provisional: true}},
		{"2: independent servers have a majority", provisionally(at(old, 60)),
			[]tally{servers(1, old, 60), servers(2, independent, 60)}, 0, 1, outcome{group: old, provisional: true}},
		{"2: the predecessor has a tie in time", provisionally(at(successor, 9)),
			[]tally{servers(1, successor, 9), servers(1, old, 0)}, 0, 1,
			outcome{group: old, moved: true, provisional: true}},
		{"2: the predecessor has a majority too late", provisionally(at(successor, 10)),
			[]tally{servers(1, successor, 10), servers(2, old, 0)}, 0, 1, outcome{group: successor, provisional: true}},
		{"2: the first server that ever responds", home{chosen: true, provisional: true}, []tally{servers(1, old, 0)},
			0, 0, outcome{group: old, moved: true, provisional: true}},

		{"3: one server of the home responds", at(old, 60), []tally{servers(2, successor, 60), servers(1, old, 60)},
			0, 1, outcome{group: old}},
		{"3: a new server has not been tried", at(old, 60), []tally{servers(2, other, 60)}, 1, 0, outcome{group: old}},

		{"4: the home is briefly silent", at(old, 9), []tally{servers(1, successor, 60)}, 0, 2,
			outcome{group: old, redial: true}},
		{"4: the successor has just responded", at(old, 60), []tally{servers(1, successor, 2)}, 0, 2,
			outcome{group: old, redial: true}},
		{"4: the home stays silent", provisionally(at(old, 10)), []tally{servers(1, successor, 3)}, 0, 2,
			outcome{group: successor, moved: true}},

		{"5: replaced", at(old, 0), []tally{servers(2, other, 0)}, 0, 0, outcome{group: other, moved: true}},
		{"5: no majority", at(old, 60), []tally{servers(1, other, 60)}, 0, 0, outcome{group: old}},
		{"5: a server that is down may have the data", at(old, 60), []tally{servers(2, other, 60)}, 0, 1,
			outcome{group: old}},
		{"5: an independent server that is down", at(independent, 0), []tally{servers(2, other, 0)}, 0, 1,
			outcome{group: other, moved: true}},
		{"5: emptied members may rejoin", at(old, 60), []tally{emptied(3, 9)}, 0, 0, outcome{group: old}},
		{"5: emptied members stay alone", at(old, 60), []tally{emptied(3, 10)}, 0, 0, outcome{moved: true}},

		{"6: the standalone node has been joined", wasStandalone, []tally{servers(1, old, 0)}, 0, 2,
			outcome{group: old, moved: true}},
		{"6: an independent server responds", wasStandalone, []tally{servers(1, old, 60), emptied(1, 0)}, 0, 2,
			outcome{}},
	} {
		d := chooseHome(c.home, census{groups: c.groups, listed: 3, untried: c.untried, atHome: c.atHome}, now, timing)
		if got := (outcome{d.home.group, d.reason != "", d.home.provisional, d.redial}); got != c.want {
			t.Errorf("rule %s: got %+v, want %+v", c.name, got, c.want)
		}
		if want := c.home.chosen || c.want.moved; d.home.chosen != want {
			t.Errorf("rule %s: chosen is %v, want %v", c.name, d.home.chosen, want)
		}
	}
}
