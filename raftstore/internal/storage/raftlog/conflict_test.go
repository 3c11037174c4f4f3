package raftlog

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestDropConflicting checks which entries DropConflicting keeps, for various positions of a snapshot relative to a log
// whose entries all have term 2.
func TestDropConflicting(t *testing.T) {
	const term = 2
	type span struct{ first, last uint64 }
	for name, c := range map[string]struct {
		log         []span
		index, term uint64
		conflict    bool
		want        []span
	}{
		"no log":                    {nil, 5, 3, false, nil},
		"ends before it":            {[]span{{1, 4}}, 5, 3, false, nil},
		"begins after it":           {[]span{{6, 9}}, 5, term, false, []span{{6, 9}}},
		"begins far after it":       {[]span{{8, 9}}, 5, 3, false, []span{{8, 9}}},
		"has its last entry":        {[]span{{1, 5}}, 5, term, false, []span{{1, 5}}},
		"continues after it":        {[]span{{1, 9}}, 5, term, false, []span{{1, 9}}},
		"ends in another entry":     {[]span{{1, 5}}, 5, 3, true, nil},
		"another entry, and more":   {[]span{{1, 9}}, 5, 3, true, nil},
		"another entry, the first":  {[]span{{5, 9}}, 5, 3, true, nil},
		"gap from a newer snapshot": {[]span{{1, 3}, {8, 9}}, 5, 3, false, []span{{8, 9}}},
	} {
		t.Run(name, func(t *testing.T) {
			log := openWithFiles(t, newMemoryLog(), Options{})
			has := func(spans []span) (list map[uint64]bool) {
				list = make(map[uint64]bool)
				for _, s := range spans {
					for index := s.first; index <= s.last; index++ {
						list[index] = true
					}
				}
				return list
			}
			for index := uint64(1); index < 12; index++ {
				if !has(c.log)[index] {
					continue
				}
				testutil.OK(t, log.StoreLog(&raft.Log{Index: index, Term: term}))
			}
			err := log.DropConflicting(c.index, c.term)
			if err != nil || log.Stale() != c.conflict {
				t.Errorf("Stale = %v, error %v; want %v", log.Stale(), err, c.conflict)
			}
			for index := uint64(1); index < 12; index++ {
				if got, want := log.GetLog(index, new(raft.Log)) == nil, has(c.want)[index]; got != want {
					t.Errorf("entry %d exists = %v, want %v", index, got, want)
				}
			}
		})
	}
}
