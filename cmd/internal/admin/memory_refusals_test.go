package admin

import (
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/raftstore"
)

func TestMemoryRefusalsOutlastTheLeader(t *testing.T) {
	up := func(name string, uptime int64, refused uint64) raftstore.Member {
		return raftstore.Member{Name: name, Process: raftstore.Process{Uptime: uptime, KeyMemoryRefused: refused}}
	}
	down := raftstore.Member{Name: "n1", Role: raftstore.RoleUnreachable}
	var total refusalTotal
	for i, step := range []struct {
		n1, n2 raftstore.Member
		want   uint64
	}{
		{up("n1", 900, 1000), up("n2", 5, 3), 3}, // n1 has counted since before this node started.
		{up("n1", 905, 1050), up("n2", 10, 3), 53},
		{down, up("n2", 15, 13), 63},
		{up("n1", 915, 1050), up("n2", 20, 13), 63},
		{up("n1", 2, 2000), up("n2", 25, 13), 2063}, // n1 has restarted.
		{up("n1", 7, 2000), up("n2", 30, 1), 2064},  // n2 has opened a new replica.
	} {
		if got := total.update([]raftstore.Member{step.n1, step.n2}, step.n2.Uptime); got != step.want {
			t.Errorf("step %d: got %d, want %d", i, got, step.want)
		}
	}
}

func TestEvictionsWithOneCauseShareAWarning(t *testing.T) {
	const memory = "memory was nearly full; add memory"
	var got []string
	for _, p := range evictionProblems(raftstore.Databases{
		{DB: 1},
		{DB: 2, Evicting: memory + dblimit.LowerLimitRemedy(2)},
		{DB: 3, Evicting: "another cause" + dblimit.LowerLimitRemedy(3)},
		{DB: 5, Evicting: memory},
	}) {
		got = append(got, p.Text)
	}
	want := []string{
		"keys were evicted from databases 2, 5 in the last ten minutes: " + memory +
			"; give those that are caches lower limits with dc_admin limit",
		"keys were evicted from database 3 in the last ten minutes: another cause" + dblimit.LowerLimitRemedy(3),
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestMainFailure(t *testing.T) {
	for full, want := range map[float64]symptom.Failure{0: symptom.NoResponse, 4: symptom.NoResponse,
		6: symptom.StoreFull} {
		if got := MainFailure(&loadstats.Recent{Failed: 100, Refused: 90, Full: full}); got != want {
			t.Errorf("%v of 10 failures for lack of room: got %s", full, got)
		}
	}
}
