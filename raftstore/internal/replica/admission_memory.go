package replica

import (
	"time"

	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// Admission control for memory
//
// Every member keeps all keys in memory. Their estimated memory is the footprint (see package keymemory). This file has
// the rules by which the leader refuses writes when that memory is full, unless Settings.Sessions limits the keys
// instead. They aim to keep users who are logged in working, and to refuse first the database that has caused the
// shortage. The invariants are:
//
//  1. The leader decides before it proposes an operation, from the state that it has applied. The state machine knows
//     nothing of these rules, so nodes of every release apply the same log in the same way.
//  2. The capacity is what a quorum of the voters has, whoever leads. A smaller member costs the cluster no key, but
//     may be killed. So it cannot join unless the keys fit into it, and the status names it.
//  3. Only growth of the footprint is refused. Existing keys can always be rewritten, renewed and deleted. The access
//     rules and the databases' limits are no growth, so that an operator can stop the client that fills the store.
//  4. An entry in flight holds a reservation until it is applied (memory.go). So no write takes the footprint beyond
//     keymemory.MaxPercent of the capacity.
//  5. Above keymemory.TightPercent, TLS sessions and limited databases give way (shortage.go). While they can, a write
//     waits for the entries in flight instead of being refused because of their reservations.
//  6. At keymemory.FullPercent, the database with the largest footprint is refused. The others continue, and the
//     smaller a database is, the further it gets.
//  7. Kept databases, large collections and short-lived keys such as rate limits may grow up to neighborPercent, unless
//     they are what fills the memory.
//  8. The last margin, beyond neighborPercent, is for workers that take jobs, and for locks. A key counts as a lock if
//     it is created only if absent, and its TTL is rare in its database: locks are soon deleted, but others pile up.
//  9. Keys with rare TTLs cannot use up the last margin. They share a pool, and each database has two small shares of
//     its own. One is for TTLs above maxShortTTL, so that keys which stay for long leave the other to locks.

// ofQuorum returns the highest limit that a quorum has. voters holds the voters' limits, lowest first.
func ofQuorum(voters []memberhealth.Smallest) memberhealth.Smallest { return voters[(len(voters)-1)/2] }

// quorumCapacity returns the cluster's capacity (invariant 2). voters holds the voters' capacities, lowest first, and
// is not empty. previous is the capacity so far, and used is the footprint.
//
// Of two voters, the smaller would decide alone, as while one of three is being replaced. So the capacity falls to that
// of the smallest voter only once that costs no key.
func quorumCapacity(voters []memberhealth.Smallest, previous memberhealth.Smallest, used int64) memberhealth.Smallest {
	quorum := ofQuorum(voters)
	costsKeys := quorum.Compare(previous) < 0 && used > keymemory.Share(quorum.Bytes, keymemory.TightPercent)
	if len(voters) == 2 && costsKeys {
		return voters[1]
	}
	return quorum
}

// These are percentages of the capacity.
const (
	// The databases other than the largest are refused between minOthersPercent and maxOthersPercent.
	minOthersPercent, maxOthersPercent = 101, 103
	// neighborPercent is the limit of invariant 7.
	neighborPercent = 105
	// crossingPercent is how far the last write that is admitted may exceed its limit. A store thus becomes full for
	// writes of all usual sizes at once, as in Redis.
	crossingPercent = 2
)

const (
	// maxShortTTL is the longest TTL of a short-lived key.
	maxShortTTL = 5 * time.Minute
	// bulkDivisor determines when one kind of item fills the memory: if it takes more than the footprint of the largest
	// database, divided by bulkDivisor.
	bulkDivisor = 10
	// poolDivisor determines the pool of invariant 9: the last margin, divided by poolDivisor.
	poolDivisor = 5
	// rareDivisor determines when a TTL is rare: if its keys take less than the pool, divided by rareDivisor. That is
	// about a thousandth of the capacity.
	rareDivisor = 8
	// sharesPercent is the part of the last margin that the databases' own shares add up to.
	sharesPercent = 75
)

// firstShortGroup and lastShortGroup enclose the groups of short-lived keys. The groups without a TTL come before them.
var (
	firstShortGroup = eviction.GroupOf(wire.TypeString, 0)
	lastShortGroup  = eviction.GroupOf(wire.TypeString, uint64(maxShortTTL/time.Second))
)

// keyIndex describes the applied keys. [state.Machine] implements it.
type keyIndex interface {
	DatabaseFootprints() state.DatabaseFootprints
	GroupSizes(db uint8) eviction.Sizes
}

// A verdict is the answer to a demand for memory. A higher verdict overrides a lower one.
type verdict int

const (
	admitted  verdict = iota
	undecided         // The answer depends on the entries in flight.
	refused
)

// memoryRules decides which new items fit in memory. It is not safe for concurrent use.
type memoryRules struct {
	index    keyIndex
	capacity int64
	// applied is the footprint of the applied state. taken also includes the reservations of the entries in flight.
	applied, taken int64

	databases  state.DatabaseFootprints // databases and largest are valid only if isMeasured is true.
	largest    int64                    // the footprint of the largest database
	isMeasured bool
	margin     marginLedger
}

// setUse must be called before each log entry is built.
func (r *memoryRules) setUse(capacity, applied, reserved int64) {
	r.capacity, r.applied, r.taken = capacity, applied, applied+reserved
	r.isMeasured = false
	if r.margin.total > 0 && r.taken < r.share(keymemory.FullPercent) {
		r.margin = marginLedger{}
	}
}

func (r *memoryRules) share(percent int) int64 { return keymemory.Share(r.capacity, percent) }

// inFlight returns the reservations of the entries in flight.
func (r *memoryRules) inFlight() int64 { return r.taken - r.applied }

// judge decides on the demand d. If it admits d, the caller must add d.Bytes to r.taken.
func (r *memoryRules) judge(d state.MemoryDemand) verdict {
	switch end := r.taken + d.Bytes; {
	case d.Bytes == 0, end <= r.share(keymemory.FullPercent):
		return admitted
	case end > r.share(keymemory.MaxPercent):
		return refused
	}
	result := admitted
	var locks []state.NewItem
	for _, item := range d.Items {
		limit := r.limitFor(item)
		if r.taken < limit && r.taken+d.Bytes <= limit+r.share(crossingPercent) {
			continue
		}
		result = max(result, r.judgeAsLock(item, d.Bytes))
		if result == refused {
			return refused
		}
		locks = append(locks, item)
	}
	if result == admitted {
		r.margin.add(locks)
	}
	return result
}

// limitFor returns the footprint at which item is refused, unless it is a lock (invariants 6 and 7).
func (r *memoryRules) limitFor(item state.NewItem) int64 {
	if !r.isMeasured {
		r.databases = r.index.DatabaseFootprints()
		r.largest = r.databases[r.databases.Largest()].Bytes
		r.isMeasured = true
	}
	own := r.databases[item.DB]
	isLargest := own.Bytes == r.largest
	isBulk := func(bytes int64) bool { return isLargest && bytes > own.Bytes/bulkDivisor }
	isShortLived := item.IfAbsent && firstShortGroup <= item.Group && item.Group <= lastShortGroup
	switch {
	case item.Kind == state.SessionItem:
		return r.share(keymemory.FullPercent)
	case item.Kind == state.TemporaryItem,
		item.IsKept && !isLargest,
		item.Kind == state.PageItem && !isBulk(own.PageBytes),
		isShortLived && !isBulk(r.shortLivedKeys(item.DB)*item.Bytes):
		return r.share(neighborPercent)
	case isLargest:
		return r.share(keymemory.FullPercent)
	}
	relativeSize := float64(own.Bytes) / float64(r.largest)
	return r.share(maxOthersPercent) - int64(relativeSize*float64(r.share(maxOthersPercent-minOthersPercent)))
}

// shortLivedKeys returns the number of short-lived keys in the database db.
func (r *memoryRules) shortLivedKeys(db uint8) (keys int64) {
	sizes := r.index.GroupSizes(db)
	for g := firstShortGroup; g <= lastShortGroup; g++ {
		keys += sizes.Of(g)
	}
	return keys
}

// judgeAsLock decides whether item may use the last margin (invariants 8 and 9). It is part of a write that adds the
// given bytes.
//
// The pool is divided as a network switch divides its buffer, by dynamic thresholds (Choudhury and Hahne, 1998): the
// less is left of it, the rarer a TTL must be.
func (r *memoryRules) judgeAsLock(item state.NewItem, bytes int64) verdict {
	if !item.IfAbsent {
		return refused
	}
	// Workers, or the locks that an earlier leader has admitted, may have taken a part of the margin.
	usedByOthers := max(r.taken-r.margin.total, r.share(neighborPercent))
	margin := r.share(keymemory.MaxPercent) - usedByOthers
	pool, ownShare := margin/poolDivisor, margin*sharesPercent/100/(2*wire.Databases)

	sizes := r.index.GroupSizes(item.DB)
	applied := sizes.Of(item.Group) * item.Bytes
	if applied+bytes > pool/rareDivisor {
		return refused
	}
	r.margin.settleNext(r.index, r.inFlight())
	fits := func(inFlight int64) bool {
		used := r.margin.useBy(item, &sizes, inFlight)
		similar := max(applied, used.group) + bytes
		fitsPool := similar <= (pool-used.total)/rareDivisor
		fitsShare := similar <= pool/rareDivisor && used.share+bytes <= ownShare
		return fitsPool || fitsShare
	}
	switch {
	case fits(r.inFlight()):
		return admitted
	case fits(0):
		return undecided
	}
	return refused
}

// sameShare reports whether keys of the groups a and b count towards the same share of their database (invariant 9).
// Keys without a TTL go with the short-lived keys, because PHP's lock may have none, and they have only a few groups.
func sameShare(a, b eviction.Group) bool { return (a <= lastShortGroup) == (b <= lastShortGroup) }
