package admin

import (
	"fmt"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/dblimit"
	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// nearlyFull is the used fraction of a limit from which data that cannot be evicted cause a warning. docs/alerts.yml
// uses the same threshold.
const nearlyFull = 0.8

// evictionProblems returns a warning for each database that has recently lost keys that it should keep.
func evictionProblems(list raftstore.Databases) (found []loadstats.Problem) {
	for _, d := range list {
		if d.Evicting != "" {
			found = append(found, warning("", Eviction, "keys were evicted from database %d in the last ten "+
				"minutes: %s", d.DB, d.Evicting))
		}
	}
	return found
}

// capacityProblems returns the databases that lose keys, refuse writes or soon will, as seen by the node whose status
// is s. It also reports if the disks limit the store's size.
func capacityProblems(s raftstore.Status, members []raftstore.Member) (found []loadstats.Problem) {
	list := s.Databases.List()
	found = evictionProblems(list)
	for _, d := range list {
		switch {
		case d.Refusing != "":
			found = append(found, impairment("", kindCapacity, "database %d refuses writes: %s", d.DB, d.Refusing))
		case d.Keep && d.Full > nearlyFull:
			found = append(found, warning("", kindCapacity, "database %d is kept and %.0f%% full: writes that grow it "+
				"are refused at %s", d.DB, 100*d.Full, nearestLimit(d)))
		case d.Spared > nearlyFull:
			found = append(found, warning("", kindCapacity, "collections without a TTL in database %d use %.0f%% of a "+
				"limit, which leaves little room for other keys: delete some, or raise the limit", d.DB, 100*d.Spared))
		}
	}
	for _, m := range members {
		if m.DiskLimit > 0 {
			found = append(found, warning(m.Name, kindCapacity, "the disks have no room for more than %s of data, so "+
				"writes evict keys: %s", bytesize.Format(m.DiskLimit), dblimit.DiskLimitRemedy))
		}
	}
	return found
}

// nearestLimit names the limit to which the field Full of the kept database d refers. Full is rounded down.
func nearestLimit(d dblimit.Database) string {
	isNearest := func(used, limit int64) bool { return limit > 0 && float64(used)/float64(limit) >= d.Full }
	switch {
	case isNearest(d.Keys, d.MaxKeys):
		return fmt.Sprintf("its own limit of %d keys", d.MaxKeys)
	case isNearest(d.Bytes, d.MaxBytes):
		return "its own limit of " + bytesize.Format(d.MaxBytes)
	}
	return "the limit for all kept databases together, which is 80% of -sessions or -max-bytes"
}
