package admin

import (
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// nearlyFull is the used fraction of a limit from which data that cannot be evicted cause a warning. docs/alerts.yml
// uses the same threshold.
const nearlyFull = 0.8

// Eviction is the Kind of a warning that a database has lost keys. A full cache serves as designed, so this is the one
// problem for which "dc_admin check" does not fail.
const Eviction = "eviction"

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
	found = evictionProblems(s.Databases.List())
	for _, d := range s.Databases.List() {
		switch {
		case d.Refusing != "":
			found = append(found, impairment("", kindCapacity, "database %d refuses writes: %s", d.DB, d.Refusing))
		case d.Keep && d.Full > nearlyFull:
			found = append(found, warning("", kindCapacity, "database %d is kept and %.0f%% full: at its limit, "+
				"writes that grow it are refused", d.DB, 100*d.Full))
		case d.Spared > nearlyFull:
			found = append(found, warning("", kindCapacity, "collections without a TTL in database %d use %.0f%% of a "+
				"limit, which leaves little room for other keys: delete some, or raise the limit", d.DB, 100*d.Spared))
		}
	}
	for _, m := range members {
		if m.DiskLimit > 0 {
			found = append(found, warning(m.Name, kindCapacity, "the disks have no room for more than %s of data, so "+
				"writes evict keys: enlarge the disks, or set -max-bytes below that", bytesize.Format(m.DiskLimit)))
		}
	}
	return found
}
