package admin

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestKeyMemoryProblems(t *testing.T) {
	member := func(used, limit int64, full bool) raftstore.Member {
		return raftstore.Member{Process: raftstore.Process{KeyMemory: used, KeyMemoryLimit: limit, KeyMemoryNode: "n2",
			KeyMemoryFull: full, KeyMemoryDB: 7, KeyMemoryDBBytes: used / 2}}
	}
	small := raftstore.Member{Process: raftstore.Process{KeyMemorySmall: "n3 has room for only"}}
	tight := raftstore.Member{Process: raftstore.Process{DiskLimit: 1000}}
	databases := &raftstore.Databases{{DB: 0, Bytes: 10}, {DB: 3, Bytes: 900}, {DB: 4, Bytes: 10}}
	for name, c := range map[string]struct {
		members []raftstore.Member
		want    string
		fails   bool
	}{
		"room":           {members: []raftstore.Member{member(799, 1000, false)}},
		"with -sessions": {members: []raftstore.Member{member(5000, 0, false)}},
		"nearly full":    {members: []raftstore.Member{member(800, 1000, false)}, want: "80% of the keys that fit"},
		"an old leader":  {members: []raftstore.Member{{}, member(1300, 1000, false)}, want: "130%"},
		"largest":        {members: []raftstore.Member{member(800, 1000, false)}, want: "database 7 takes"},
		"a small member": {members: []raftstore.Member{{}, small, small}, want: "n3 has room for only"},
		"tight disks":    {members: []raftstore.Member{tight}, want: "database 3 holds the most", fails: true},
		"full": {[]raftstore.Member{member(999, 1000, false), member(999, 1000, true)},
			"n2 has room for", true},
	} {
		found := capacityProblems(raftstore.Status{Databases: databases}, c.members)
		if c.want == "" && len(found) == 0 {
			continue
		}
		hasText := c.want != "" && len(found) == 1 && strings.Contains(found[0].Text, c.want)
		if !hasText || FailsCheck(found[0]) != c.fails {
			t.Errorf("%s: got %+v", name, found)
		}
	}
}
