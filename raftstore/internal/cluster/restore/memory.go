package restore

import (
	"cmp"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
)

// Memory holds the limits that the members' memory sets for a restore. The zero value sets none.
type Memory struct {
	// Capacity is the memory that the keys may take; see package keymemory.
	Capacity memberhealth.Smallest
	// HardLimit is the memory at which the kernel kills a member. A soft limit kills nobody, and does not count.
	HardLimit memberhealth.Smallest
	// Used returns the memory that the cluster's current keys take. It is needed only with a HardLimit.
	Used func() int64
}

// A memoryTally is the memory that a backup's items need, in bytes: while they are staged, and once they are in use.
type memoryTally struct{ staged, restored int64 }

func (t *memoryTally) add(r *backup.Record) {
	if r.IsPage() {
		t.staged += keymemory.PerPage
		t.restored += keymemory.PerPage
		return
	}
	name := keymemory.ForName(len(r.ID))
	t.staged += keymemory.PerRestoredKey + name
	t.restored += keymemory.PerKey + name
}

// check returns an error if the members have no memory for the items in t.
func (m *Memory) check(t memoryTally) error { return cmp.Or(m.checkCapacity(t), m.checkHardLimit(t)) }

// checkCapacity returns an error if the items in t are more than even a full store could hold.
func (m *Memory) checkCapacity(t memoryTally) error {
	if m.Capacity.Bytes == 0 || t.restored <= keymemory.Share(m.Capacity.Bytes, keymemory.MaxPercent) {
		return nil
	}
	return errs.Refuse("the backup has more keys than fit in memory on %s, where they may take %s: add memory, or "+
		"set -sessions on every node; nothing was changed", m.Capacity.Node, bytesize.Format(m.Capacity.Bytes))
}

// checkHardLimit returns an error if staging the items in t would get a member killed. Every member holds the current
// and the staged keys at once, and would stage them again after each restart.
func (m *Memory) checkHardLimit(t memoryTally) error {
	if m.HardLimit.Bytes == 0 {
		return nil
	}
	limit, spare := bytesize.Format(m.HardLimit.Bytes), m.HardLimit.Bytes-keymemory.Caches
	switch {
	case t.staged > spare:
		return errs.Refuse("the memory limit of %s on %s is too low for the backup's keys: raise it; nothing was "+
			"changed", limit, m.HardLimit.Node)
	case t.staged+m.Used() > spare:
		return errs.Refuse("the memory limit of %s on %s is too low for the cluster's keys and the backup's "+
			"together: raise it, or flush the cluster first; nothing was changed", limit, m.HardLimit.Node)
	}
	return nil
}
