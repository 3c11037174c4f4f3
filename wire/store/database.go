package store

import (
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

// A database is an index of the records in one numbered database of a [Memory]. It serves the methods Scan and Count.
// It orders the records by the hash of their keys. A scan cursor is such a hash, so it remains valid when records are
// added or deleted.
type database struct {
	// tables holds the records. Each hash table covers one range of key hashes. The tables grow independently, so that
	// no single write has to rehash all records.
	tables          [1 << tableBits]table
	total           int    // number of records, including internal records
	records         int    // number of records for which isCounted is true
	noExpiry        int    // how many of the records in the previous field have no TTL
	expirySumMillis uint64 // sum of the records' expiry times in ms, for computing the mean TTL
	candidates      candidates
}

// A table is one shard of a database's hash table. It holds the records whose key hashes fall in one range, and divides
// that range evenly among 1<<bits buckets.
type table struct {
	buckets []ilist.List[item, *item]
	bits    int
	records int
}

const (
	positionBits = scanorder.CursorBits
	tableBits    = 6
	innerBits    = positionBits - tableBits
)

func (t *table) bucket(position uint64) *ilist.List[item, *item] {
	return &t.buckets[position>>(innerBits-t.bits)&(1<<t.bits-1)]
}

// isCounted reports whether key counts include the record with this key; see package internalkey.
func isCounted(key string) bool {
	return !internalkey.SurvivesFlush(key) && !internalkey.IsStaging(key)
}

func (d *database) add(x *item) {
	x.position = scanorder.Position(x.id)
	t := &d.tables[x.position>>innerBits]
	if t.records >= len(t.buckets) {
		t.grow()
	}
	t.bucket(x.position).Push(x)
	t.records++
	d.total++
	if !isCounted(x.id) {
		return
	}
	d.records++
	if x.expiry == never {
		d.noExpiry++
	} else {
		d.expirySumMillis += uint64(x.expiry / time.Millisecond)
	}
}

func (d *database) remove(x *item) {
	t := &d.tables[x.position>>innerBits]
	t.bucket(x.position).Remove(x)
	t.records--
	d.total--
	if x.group != eviction.None {
		d.candidates.remove(x)
	}
	if !isCounted(x.id) {
		return
	}
	d.records--
	if x.expiry == never {
		d.noExpiry--
	} else {
		d.expirySumMillis -= uint64(x.expiry / time.Millisecond)
	}
}

// grow doubles the number of buckets and rehashes the records.
func (t *table) grow() {
	old := t.buckets
	if len(old) > 0 {
		t.bits++
	}
	t.buckets = make([]ilist.List[item, *item], 1<<t.bits)
	for i := range old {
		for x := old[i].First(); x != nil; x = old[i].First() {
			old[i].Remove(x)
			t.bucket(x.position).Push(x)
		}
	}
}

// scan returns one page of the unexpired keys that have the given prefix, starting at cursor. next is the cursor of the
// following page, or 0 at the end.
//
// scan always examines whole hash buckets. It stops after it has seen count records, or earlier if it reaches a limit
// on its work or on the size of the result.
func (d *database) scan(cursor uint64, count int, prefix string, now time.Duration) (found []Found, next uint64) {
	const end = 1 << positionBits
	emptyLeft := 1000 // limit on the number of empty hash buckets that this call may still visit
	if count == scanorder.All {
		emptyLeft = 16 * scanorder.MaxExamined
	}
	count = min(max(count, 1), scanorder.MaxExamined)
	for size := 0; cursor < end && count > 0 && emptyLeft > 0 && size < scanorder.MaxBytes; {
		t := &d.tables[cursor>>innerBits]
		if len(t.buckets) == 0 || t.bucket(cursor).First() == nil {
			emptyLeft--
		} else {
			b := t.bucket(cursor)
			for x := b.First(); x != nil; x = b.Next(x) {
				count--
				if x.expiry > now && strings.HasPrefix(x.id, prefix) {
					found = append(found, Found{Key: x.id, Type: x.kind})
					size += scanorder.Cost(len(x.id))
				}
			}
		}
		width := innerBits - t.bits
		cursor = (cursor>>width + 1) << width
	}
	if cursor >= end {
		return found, 0
	}
	return found, cursor
}

// count returns the database's record statistics at the time now.
func (d *database) count(now time.Duration) Count {
	c := Count{Records: uint64(d.records), Expiring: uint64(d.records - d.noExpiry)}
	if c.Expiring > 0 {
		left := time.Duration(d.expirySumMillis/c.Expiring)*time.Millisecond - now
		c.Left = min(max(left, 0), wire.MaxRecordTimeout)
	}
	return c
}
