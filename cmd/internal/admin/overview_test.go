package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// healthyMembers returns the members of a healthy three-node cluster whose leader is n1.
func healthyMembers() []raftstore.Member {
	var members []raftstore.Member
	for _, name := range []string{"n1", "n2", "n3"} {
		m := raftstore.Member{Name: name, Voter: true, Role: raftstore.RoleFollower}
		m.Recent = NewRecent(&loadstats.Recent{LogSync: 2e-3, Busy: 0.3, Waits: 0.05, Processors: 0.2})
		Stats(m.Recent).Rate, Stats(m.Recent).P99 = 1000, 3e-3
		members = append(members, m)
	}
	members[0].Role, Stats(members[0].Recent).Round = raftstore.RoleLeader, 400e-6
	return members
}

// TestLikeliestCause checks that an overview lists the most likely cause of trouble first, and lists the affected
// member first.
func TestLikeliestCause(t *testing.T) {
	starve := func(m *raftstore.Member) {
		Stats(m.Recent).Waits, Stats(m.Recent).P99, Stats(m.Recent).LogSync = 0.9, 50e-3, 25e-3
	}
	for name, c := range map[string]struct {
		change      func(s *raftstore.Status, m []raftstore.Member)
		node, cause string
	}{
		"all is well": {func(*raftstore.Status, []raftstore.Member) {}, "", ""},
		"a follower's disk": {func(_ *raftstore.Status, m []raftstore.Member) { Stats(m[1].Recent).LogSync = 40e-3 },
			"n2", "slow disk: an fsync takes 40ms; writes can still commit on n1 and n3"},
		"a follower's disk that also reports itself slow": {func(_ *raftstore.Status, m []raftstore.Member) {
			Stats(m[1].Recent).LogSync, m[1].DiskSlow = 0.9, "the disk is slow: a write to the log takes 900ms"
		}, "n2", "slow disk: an fsync takes 900ms; writes can still commit on n1 and n3"},
		"a disk that was slow when last written to": {func(_ *raftstore.Status, m []raftstore.Member) {
			Stats(m[1].Recent).LogSync, m[1].DiskSlow = 0, "the disk is slow: a write to the log takes 900ms"
		}, "n2", "the disk is slow: a write to the log takes 900ms"},
		"the leader's disk": {func(_ *raftstore.Status, m []raftstore.Member) { Stats(m[0].Recent).LogSync = 90e-3 },
			"n1", "slow disk: an fsync takes 90ms; this delays writes, because the node is the leader"},
		"two followers' disks": {func(_ *raftstore.Status, m []raftstore.Member) {
			Stats(m[1].Recent).LogSync, Stats(m[2].Recent).LogSync = 30e-3, 30e-3
		}, "n2", "slow disk: an fsync takes 30ms; this delays writes, because the fast nodes are not a quorum"},
		"processors": {func(_ *raftstore.Status, m []raftstore.Member) { starve(&m[1]) },
			"n2", "short of CPU: dc_server waits for a core 90% of the time"},
		"CPU on all nodes": {func(_ *raftstore.Status, m []raftstore.Member) {
			starve(&m[0])
			starve(&m[1])
			starve(&m[2])
		}, "n1", "short of CPU: dc_server waits for a core 90% of the time"},
		"CPU on all nodes, and a disk": {func(_ *raftstore.Status, m []raftstore.Member) {
			starve(&m[0])
			starve(&m[1])
			starve(&m[2])
			Stats(m[2].Recent).LogSync = 0.2
		}, "n3", "slow disk: an fsync takes 200ms; writes can still commit on n1 and n2"},
		"CPU on all nodes, and far less on one": {func(_ *raftstore.Status, m []raftstore.Member) {
			starve(&m[0])
			starve(&m[1])
			starve(&m[2])
			Stats(m[0].Recent).Waits, Stats(m[0].Recent).LogSync = 0.998, 0.2
		}, "n1", "short of CPU: dc_server waits for a core 100% of the time"},
		"CPU on all nodes, and the network": {func(_ *raftstore.Status, m []raftstore.Member) {
			starve(&m[0])
			starve(&m[1])
			starve(&m[2])
			Stats(m[0].Recent).Round = 0.2
		}, "n1", "the other voters take 200ms to respond, which delays requests: the network is slow, or their " +
			"machines are busy"},
		"busy processors that slow nobody down": {func(_ *raftstore.Status, m []raftstore.Member) {
			Stats(m[1].Recent).Waits, Stats(m[1].Recent).Busy = 0.9, 1
		}, "", ""},
		"a client that floods a node": {func(_ *raftstore.Status, m []raftstore.Member) {
			starve(&m[1])
			Stats(m[1].Recent).Busiest, Stats(m[1].Recent).BusiestPart = "10.0.0.7", 0.8
		}, "n2", "one client sends 80% of its requests: 10.0.0.7"},
		"a client that sends much and slows nobody down": {func(_ *raftstore.Status, m []raftstore.Member) {
			Stats(m[1].Recent).Busiest, Stats(m[1].Recent).BusiestPart = "10.0.0.7", 0.8
		}, "", ""},
		"the network": {func(_ *raftstore.Status, m []raftstore.Member) { Stats(m[0].Recent).Round = 80e-3 },
			"n1", "the other voters take 80ms to respond, which delays requests: the network is slow, or their " +
				"machines are busy"},
		"failures": {func(_ *raftstore.Status, m []raftstore.Member) { Stats(m[2].Recent).Failed = 50 },
			"n3", "5% of its requests fail"},
		"a member that is gone, and a slow disk": {func(_ *raftstore.Status, m []raftstore.Member) {
			Stats(m[1].Recent).LogSync = 40e-3
			m[2] = raftstore.Member{Name: "n3", Voter: true, Role: raftstore.RoleUnreachable, Error: "timeout"}
		}, "n3", "unreachable (a voter): timeout"},
		"no leader": {func(s *raftstore.Status, m []raftstore.Member) {
			s.Role, s.Leader, m[0].Role = raftstore.RoleCandidate, "", raftstore.RoleCandidate
			m[1] = raftstore.Member{Name: "n2", Voter: true, Role: raftstore.RoleUnreachable, Error: "timeout"}
			m[2] = raftstore.Member{Name: "n3", Voter: true, Role: raftstore.RoleUnreachable, Error: "timeout"}
		}, "", "no leader: 1 of 3 voters responds (n1), but a quorum is 2; no response from n2, n3" +
			missingVotersAdvice},
		"a node that catches up": {func(s *raftstore.Status, m []raftstore.Member) {
			s.Reason, m[0].Reason = "catching up: 5 log entries to go", "catching up: 5 log entries to go"
		}, "n1", "not ready: catching up: 5 log entries to go"},
		"another commit of the same version": {func(s *raftstore.Status, m []raftstore.Member) {
			s.Version, m[0].Version, m[1].Version, m[2].Version = "1.2.3+aa", "1.2.3+aa", "1.2.3", "1.2.3+bb"
		}, "n3", "runs version 1.2.3+bb, but n1 runs 1.2.3+aa"},
		"an unreleased build beside the release": {func(s *raftstore.Status, m []raftstore.Member) {
			s.Version, m[0].Version, m[1].Version, m[2].Version = "1.2.3", "1.2.3", "1.2.3+aa", "1.2.3-dev"
		}, "n3", "runs version 1.2.3-dev, but n1 runs 1.2.3"},
		"members too old to report statistics": {func(_ *raftstore.Status, m []raftstore.Member) {
			m[1].Recent, m[2].Recent = nil, nil
		}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s, members := raftstore.Status{Node: "n1", Role: raftstore.RoleLeader, Leader: "n1", Term: 3},
				healthyMembers()
			c.change(&s, members)
			o := Summarize(s, members)
			if c.cause == "" {
				if len(o.Problems) > 0 {
					t.Errorf("got %+v", o.Problems)
				}
				return
			}
			if len(o.Problems) == 0 || o.Problems[0].Node != c.node || o.Problems[0].Text != c.cause {
				t.Fatalf("got %+v\nwant %s: %s", o.Problems, c.node, c.cause)
			}
			if c.node != "" && o.Members[0].Name != c.node {
				t.Errorf("got %s as the first member, want the member with the problem", o.Members[0].Name)
			}
		})
	}
}

// TestWarnings checks that a problem is a warning only if it impairs neither the service nor its redundancy, and that
// warnings are listed last.
func TestWarnings(t *testing.T) {
	soon, past := time.Now().Add(time.Hour), time.Now().Add(-2*time.Hour)
	type status = raftstore.Status
	type member = raftstore.Member
	for name, c := range map[string]struct {
		change  func(*status, *member)
		warning bool
	}{
		"busy CPU": {func(_ *status, m *member) {
			Stats(m.Recent).Waits, Stats(m.Recent).Processors = 0.9, 1
		}, true},
		"slow fsync":      {func(_ *status, m *member) { Stats(m.Recent).LogSync = 40e-3 }, true},
		"slow disk":       {func(_ *status, m *member) { m.DiskSlow = "slow" }, true},
		"clocks":          {func(s *status, _ *member) { s.Clocks = "n2 is 5s ahead" }, true},
		"long upgrade":    {func(s *status, _ *member) { s.LevelHeldSince = &past }, true},
		"other version":   {func(_ *status, m *member) { m.Version = "1.2.3" }, true},
		"no TLS":          {func(_ *status, m *member) { m.Insecure = true }, true},
		"expires soon":    {func(_ *status, m *member) { m.Certificate, m.Expires = "n2", &soon }, true},
		"refused renewal": {func(_ *status, m *member) { m.CertificateTrouble = "refused" }, true},
		"keys differ":     {func(_ *status, m *member) { m.SealTrouble = "differs" }, true},

		"undecryptable": {func(_ *status, m *member) { m.SealTrouble, m.Undecryptable = "missing", 1 }, false},
		"expired":       {func(_ *status, m *member) { m.Certificate, m.Expires = "n2", &past }, false},
		"full disk":     {func(_ *status, m *member) { m.DiskTrouble = "nearly full" }, false},
		"failures":      {func(_ *status, m *member) { Stats(m.Recent).Failed = 50 }, false},
		"down":          {func(_ *status, m *member) { m.Role = raftstore.RoleUnreachable }, false},
		"no vote":       {func(_ *status, m *member) { m.Voter = false }, false},
		"lag":           {func(_ *status, m *member) { m.Lag = MaxLag + 1 }, false},
		"diverged":      {func(_ *status, m *member) { m.Divergence = "differs" }, false},
		"too old":       {func(_ *status, m *member) { m.Level, m.ReadsLevel = 10, 10 }, false},
		"not ready":     {func(s *status, _ *member) { s.Reason = "catching up" }, false},
	} {
		s, members := status{Node: "n1", Role: raftstore.RoleLeader, Leader: "n1"}, healthyMembers()
		c.change(&s, &members[1])
		if got := Summarize(s, members).Problems; len(got) == 0 || got[0].Warning != c.warning {
			t.Errorf("%s: got %+v, want Warning = %t", name, got, c.warning)
		}
		members[2].DiskSlow = "slow"
		if got := Summarize(s, members).Problems; got[0].Warning != c.warning {
			t.Errorf("%s: a warning comes first: %+v", name, got)
		}
	}
}

// TestSlowestRequests checks that an overview shows the slowest request of each type, followed by the latency breakdown
// of writes.
func TestSlowestRequests(t *testing.T) {
	members := healthyMembers()
	Stats(members[0].Recent).Slowest = []loadstats.Slow{{Request: "redis get", Took: 0.1},
		{Request: loadstats.Writes, Took: 0.5}}
	Stats(members[1].Recent).Slowest = []loadstats.Slow{{Request: "redis get", Took: 0.3},
		{Request: "redis eval", Took: 0.2}}
	want := []loadstats.Slow{{Node: "n2", Request: "redis get", Took: 0.3},
		{Node: "n2", Request: "redis eval", Took: 0.2}, {Node: "n1", Request: loadstats.Writes, Took: 0.5}}
	if got := Summarize(raftstore.Status{Node: "n1", Leader: "n1"}, members).Slowest; !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

// TestOverviewOfMemory checks that an in-memory server, which has no cluster, also provides the overview that the web
// page needs.
func TestOverviewOfMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		recent := &loadstats.Recent{Memory: 1 << 20}
		node := Memory{Name: "n1", Sessions: func() int { return 7 }, Started: time.Now(),
			Recent: func() *loadstats.Recent { return recent }}
		_, c := serve(t, node, "unix")
		o, err := c.Overview(t.Context())
		testutil.OK(t, err)
		if len(o.Problems) != 0 || len(o.Members) != 1 || o.Members[0].Sessions != 7 || o.Members[0].Recent == nil {
			t.Errorf("got %+v", o)
		}
	})
}
