package admin

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestRiskWarnings(t *testing.T) {
	voter := func(sessions uint64, bytes int64) raftstore.Member {
		return raftstore.Member{Voter: true, Role: raftstore.RoleFollower, Limit: sessions, MaxBytes: bytes}
	}
	usual := voter(20, 0)
	down := raftstore.Member{Voter: true, Role: raftstore.RoleUnreachable}
	joining := raftstore.Member{Role: raftstore.RoleJoining, Limit: 20}
	type members = []raftstore.Member
	for name, test := range map[string]struct {
		members members
		want    string // the start of the only warning
	}{
		"no members":          {nil, ""},
		"one voter":           {members{usual}, ""},
		"two voters":          {members{usual, usual}, ": the only voters are n1 and n2"},
		"a third is joining":  {members{usual, joining, usual}, ""},
		"one of two is down":  {members{usual, down}, ""},
		"three voters":        {members{usual, usual, usual}, ""},
		"a limit is unknown":  {members{usual, usual, down}, ""},
		"fewer sessions":      {members{usual, voter(2, 0), usual}, "n2: its -sessions is 2, but n1 has 20"},
		"fewer bytes":         {members{voter(20, 8<<20), usual, usual}, "n1: its -max-bytes is 8.0 MiB"},
		"a new node has less": {members{voter(0, 0), joining}, "n2: its -sessions is 20, but n1 has no limit"},
	} {
		for i := range test.members {
			test.members[i].Name = "n" + string(rune('1'+i))
		}
		got := ""
		for _, p := range Problems(raftstore.Status{}, test.members) {
			if p.Warning && !FailsCheck(p) {
				got += p.Node + ": " + p.Text + "\n"
			}
		}
		if !strings.HasPrefix(got, test.want) || strings.Count(got, "\n") != min(1, len(test.want)) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
