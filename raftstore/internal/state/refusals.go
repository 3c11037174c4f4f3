package state

import (
	"fmt"

	"github.com/distcache/distcache/internal/data/dblimit"
)

// This file finds out which limit has refused a write, so that the node can name the limit and the remedy. It runs
// after the decision, and none of it is replicated state.

// A refusalKind is the rule by which a write was refused.
type refusalKind int

const (
	keptAtOwnLimit refusalKind = iota // A kept database has reached its own limit.
	keptShareFull                     // The kept databases have used up their share of the cluster's limit.
	sparedFull                        // Collections without a TTL leave no room for the write.
	writeTooLarge                     // Eviction would remove the records that the write stores.
	expiresTooSoon                    // At level.FairEviction, all other records expire later.
)

// A refusal is the reason for which a write was refused.
type refusal struct {
	kind refusalKind
	cause
	// holder is the database that has the limit, if cause.isOwn is true. Otherwise it is the database that holds the
	// most of the data that are in the way.
	holder Space
}

// noteRefusal counts the refusal of the write n for each database in which it stores data. keptFit is the result of
// ledger.openForWrite. explain returns the reason for a database, unless a limit for kept databases is the reason.
func (m *Machine) noteRefusal(n *demand, keptFit bool, explain func(Space) refusal) {
	why, isKeptLimit := m.scratch.ledger.keptRefusal(keptFit)
	for at := Records; at < firstPages; at++ {
		if n.firstIn[at] == 0 {
			continue
		}
		if !isKeptLimit {
			why = explain(at)
		}
		m.capacity.noteRefusal(at, why, m.c.limitOf(at), m.c.stamp)
	}
}

// keptRefusal reports whether the write in l exceeds a limit for kept databases, and which.
func (l *ledger) keptRefusal(keptFit bool) (refusal, bool) {
	for _, at := range l.databases {
		dim, exceeded := firstExceeded(l.used[at].minus(l.limit[at]))
		if exceeded && l.isKept[at] {
			return refusal{keptAtOwnLimit, l.causeOf(scope{at, dim}), at}, true
		}
	}
	if keptFit {
		return refusal{}, false
	}
	dim, _ := firstExceeded(l.kept.minus(l.keptShare))
	holder := l.largestBy(func(at Space) int64 {
		if !l.isKept[at] {
			return 0
		}
		return l.used[at].in(dim)
	})
	return refusal{keptShareFull, l.causeOf(scope{Sessions, dim}), holder}, true
}

// poolRefusal returns why the limit s refuses to store the given records in the database at.
func (l *ledger) poolRefusal(s scope, at Space, stored storedRecords) refusal {
	if !l.isKept[at] && stored.spared == (amount{}) {
		return refusal{writeTooLarge, l.causeOf(s), s.at}
	}
	if s.at != Sessions {
		return refusal{sparedFull, l.causeOf(s), s.at}
	}
	holder := l.largestBy(func(at Space) int64 {
		if l.isKept[at] {
			return 0
		}
		return l.used[at].minus(l.evictable[at]).in(s.dim)
	})
	return refusal{sparedFull, l.causeOf(s), holder}
}

// largestBy returns the database that has the largest size.
func (l *ledger) largestBy(size func(Space) int64) Space {
	largest := l.databases[0]
	for _, at := range l.databases {
		if size(at) > size(largest) {
			largest = at
		}
	}
	return largest
}

// describe returns the limit and the remedy, for a write to the database at.
func (r refusal) describe(at Space, isDiskLimit DiskLimitFunc) string {
	switch {
	case r.kind == expiresTooSoon:
		return "it is full of keys that expire later; raise the limit"
	case !r.isOwn:
		return r.describeClusterLimit(isDiskLimit)
	case r.holder != at:
		return fmt.Sprintf("a transaction also wrote to database %d, which is full", r.holder.DB())
	}
	return r.describeOwnLimit()
}

func (r refusal) describeOwnLimit() string {
	flag := "-max-keys"
	if r.dim == byBytes {
		flag = "-max-bytes"
	}
	limit := r.dim.format(r.limit)
	raise := fmt.Sprintf("raise the limit with dc_admin limit %d %s", r.holder.DB(), flag)
	switch r.kind {
	case keptAtOwnLimit:
		return fmt.Sprintf("it is kept, and has reached its own limit of %s; delete keys, or %s", limit, raise)
	case sparedFull:
		return fmt.Sprintf("collections without a TTL, which are not evicted, fill its own limit of %s; delete some, "+
			"give them a TTL, or %s", limit, raise)
	}
	return fmt.Sprintf("a write is too large for its own limit of %s; %s", limit, raise)
}

func (r refusal) describeClusterLimit(isDiskLimit DiskLimitFunc) string {
	limit, raise := r.dim.format(r.limit), r.clusterRemedy(isDiskLimit)
	switch r.kind {
	case keptShareFull:
		share, db := r.dim.format(dblimit.KeptShare(r.limit)), r.holder.DB()
		return fmt.Sprintf("the kept databases together have reached %s, 80%% of the cluster's limit, and database %d "+
			"is the largest; if it holds logins, run dc_admin limit %d -keep=false; otherwise delete keys, or %s",
			share, db, db, raise)
	case sparedFull:
		return fmt.Sprintf("collections without a TTL, which are not evicted, have used up their share of the "+
			"cluster's limit of %s; delete some in database %d, give them a TTL, or %s", limit, r.holder.DB(), raise)
	}
	return fmt.Sprintf("a write is too large for its share of the cluster's limit of %s; %s", limit, raise)
}
