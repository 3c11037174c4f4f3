package admin

import (
	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// Stats returns the load statistics in r, which the public API shows only as JSON. It returns nil if r is nil.
func Stats(r *raftstore.Recent) *loadstats.Recent {
	if r == nil {
		return nil
	}
	return extension.Of(r).(*loadstats.Recent)
}

// NewRecent is the inverse of [Stats]. It copies *stats.
func NewRecent(stats *loadstats.Recent) *raftstore.Recent {
	if stats == nil {
		return nil
	}
	r := new(raftstore.Recent)
	*Stats(r) = *stats
	return r
}

// SetRecent sets the load statistics that node reports in its status.
func SetRecent(node *raftstore.Store, stats *loadstats.Recent) {
	extension.As[loadstats.Receiver](node).SetRecent(stats)
}
