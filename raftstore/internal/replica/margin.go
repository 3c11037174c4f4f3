package replica

import (
	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// A marginLedger estimates how much of the last margin is taken by the locks that this leader has admitted; see
// invariant 9 in admission_memory.go. It follows no single key. Instead it adds up the admitted bytes per database and
// group, and never counts more than the group still has. The zero value is an empty ledger.
type marginLedger struct {
	total     int64
	databases [wire.Databases]*[eviction.Groups]marginAccount // nil until a database has used the margin
	next      uint8                                           // the database that settleNext visits next
}

// A marginAccount holds the admitted keys of one group of one database.
type marginAccount struct {
	bytes    int64
	keyBytes int64 // the footprint of the largest of those keys
}

// left returns how many of the account's bytes can still be in use, if its group has the given number of applied keys
// and the entries in flight have reserved inFlight bytes.
func (a *marginAccount) left(keys, inFlight int64) int64 {
	return min(a.bytes, keys*a.keyBytes+inFlight)
}

// add records that items have been admitted.
func (l *marginLedger) add(items []state.NewItem) {
	for _, item := range items {
		if l.databases[item.DB] == nil {
			l.databases[item.DB] = new([eviction.Groups]marginAccount)
		}
		account := &l.databases[item.DB][item.Group]
		account.bytes += item.Bytes
		account.keyBytes = max(account.keyBytes, item.Bytes)
		l.total += item.Bytes
	}
}

// settleNext forgets the keys that have left one database. It visits the databases in turn, so that idle databases
// return their part of the pool.
func (l *marginLedger) settleNext(index keyIndex, inFlight int64) {
	db := l.next
	l.next = (db + 1) % wire.Databases
	if l.databases[db] == nil {
		return
	}
	sizes := index.GroupSizes(db)
	for g := range eviction.Groups {
		account := &l.databases[db][g]
		left := account.left(sizes.Of(g), inFlight)
		l.total -= account.bytes - left
		account.bytes = left
		if left == 0 {
			account.keyBytes = 0
		}
	}
}

// A marginUse is the use of the last margin that matters for one new key, in bytes.
type marginUse struct {
	group int64 // by the key's group in its database
	share int64 // by all groups that count towards the same share of that database
	total int64 // by all databases
}

// useBy returns the use that matters for item, as if its database had just been settled.
func (l *marginLedger) useBy(item state.NewItem, sizes *eviction.Sizes, inFlight int64) marginUse {
	use := marginUse{total: l.total}
	if l.databases[item.DB] == nil {
		return use
	}
	for g := range eviction.Groups {
		account := &l.databases[item.DB][g]
		left := account.left(sizes.Of(g), inFlight)
		use.total -= account.bytes - left
		if sameShare(g, item.Group) {
			use.share += left
		}
		if g == item.Group {
			use.group = left
		}
	}
	return use
}
