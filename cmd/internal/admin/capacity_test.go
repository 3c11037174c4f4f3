package admin

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestDiskLimitIsReportedByFollowers(t *testing.T) {
	var leader raftstore.Member
	leader.DiskLimit = 1 << 30
	problems := capacityProblems(raftstore.Status{}, []raftstore.Member{leader})
	if len(problems) != 1 || !strings.Contains(problems[0].Text, "enlarge the disks") {
		t.Errorf("got %v, want the disk limit", problems)
	}
}

func TestNearlyFullKeptDatabaseNamesItsLimit(t *testing.T) {
	limit := raftstore.Limit{MaxKeys: 100, MaxBytes: 1024, Keep: true}
	for want, d := range map[string]raftstore.Database{
		"its own limit of 100 keys": {Limit: limit, Keys: 90, Bytes: 850, Full: 0.9},
		"its own limit of 1.0 KiB":  {Limit: limit, Keys: 85, Bytes: 1000, Full: 0.976},
		"kept databases together":   {Limit: limit, Keys: 85, Bytes: 850, Full: 1},
	} {
		got := capacityProblems(raftstore.Status{Databases: &raftstore.Databases{d}}, nil)
		if len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestKeptWithoutLimit(t *testing.T) {
	list := raftstore.Databases{
		{DB: 0, Limit: raftstore.Limit{Keep: true}},
		{DB: 1, Limit: raftstore.Limit{Keep: true, MaxKeys: 9}},
		{DB: 2, Limit: raftstore.Limit{Keep: true, MaxBytes: 9}},
		{DB: 3},
	}
	for db, want := range []int{1, 0, 0, 0} {
		if got := keptWithoutLimit(list, &LimitRequest{DB: new(uint8(db))}); len(got) != want {
			t.Errorf("database %d: got %q, want %d warnings", db, got, want)
		}
	}
}
