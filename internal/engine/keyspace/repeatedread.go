package keyspace

import (
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire/store"
)

// This file lets a transaction that only reads finish while its records keep expiring. A script that discovers its keys
// needs several reads, and so a validation. A value that a full response has omitted is also read later. Among
// thousands of sessions, one always expires in between, and no reservation prevents that. So the retry begins with a
// repeated read: one long read (longread.go) of all records that the failed attempt has used.
//
//  1. The repeated read is only a prefetch. It is the attempt's first read, is not tentative, and is complete before a
//     transaction runs. So it is a linearization point by invariant 4 in doc.go, unless the attempt reads another
//     record or writes. The attempt is then validated or committed like any other.
//     Tests: TestLongReaderFinishesWhileRecordsExpire, TestRepeatedReadMixesNoInstants.
//  2. It fetches only the values that the failed attempt has declared or requested. If the batch then reaches a memory
//     limit, it is retried without a repeated read, because its transactions may need only a few of those values.
//     Tests: TestRetryPrefetchesNoFurtherValues, TestRepeatedReadLeavesMemoryForNeededValues.
//  3. A scan is no further read if the key set version is still that of the repeated read. No key was created or
//     deleted since then, so the scan lacks only keys that have expired or were evicted. It adds those that the
//     repeated read has found. The others count as expired, as they do between the steps of any scan.
//     Test: TestScanAfterRepeatedRead.

// minRepeatedRead is the number of records from which a failed attempt's read is repeated. Fewer records soon have a
// moment without an expiry.
const minRepeatedRead = 64

// A longRead lists what the next attempt of a batch reads first. The zero value lists nothing.
type longRead struct {
	names  []store.Name
	values []store.Name  // the subset of names whose values are read too
	took   time.Duration // the duration of the latest repeated read
	// isForbidden is true if the batch must never repeat a read.
	isForbidden bool
	// hasLostToWriters is true if an attempt has failed although it began with all its records. Expiry alone does not
	// cause that, so the batch needs a reservation.
	hasLostToWriters bool
}

// isRepeated reports whether the attempt begins with a repeated read.
func (r *longRead) isRepeated() bool { return r.names != nil }

// forbid makes all further attempts read only what their transactions ask for.
func (r *longRead) forbid() { *r = longRead{isForbidden: true} }

// rememberLongRead decides whether the next attempt repeats the reads of this attempt, whose records have changed.
func (b *batch) rememberLongRead() {
	r := &b.retry.longRead
	r.hasLostToWriters = r.hasLostToWriters || r.isRepeated()
	r.names, r.values = nil, nil
	if r.isForbidden || b.outcome.sent || len(b.records.entries) < minRepeatedRead {
		return
	}
	for _, e := range b.records.entries {
		r.names = append(r.names, e.name)
		if e.wantsValue {
			r.values = append(r.values, e.name)
		}
	}
	b.retry.takeTurn = false // Only a commit would end the turn.
}

// repeatLongRead begins an attempt with the repeated read, if there is one. After a failure that does not abort the
// batch, the transactions read what they still need.
func (b *batch) repeatLongRead() {
	r := &b.retry.longRead
	if !r.isRepeated() {
		return
	}
	if len(b.wideChunk(r.names)) < len(r.names) { // The store cannot read so many records at one instant.
		r.forbid()
		b.needsAllValues = false
		return
	}
	began := time.Now()
	defer func() { r.took = time.Since(began) }()
	if b.read(r.names, 0) != nil {
		return
	}
	for _, n := range r.values {
		e := b.entry(n)
		e.wantsValue, e.leftOut = true, !e.hasValue
	}
	_ = b.completeWideRead(b.records.entries, store.Values)
}

// withoutRepeated returns names without the records that the repeated read has found. The failed attempt did not ask
// for their missing values, so a prefetch of those values would only risk a conflict.
func (b *batch) withoutRepeated(names []store.Name) []store.Name {
	if !b.retry.longRead.isRepeated() {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(n store.Name) bool {
		e := b.records.find(n)
		return e != nil && e.known
	})
}

// addVanished applies rule 3 to found, the keys with the given prefix in the step of a scan of database db that goes
// from cursor to next.
func (b *batch) addVanished(found []store.Found, db uint8, cursor, next uint64, prefix string) []store.Found {
	isFound := make(map[string]bool, len(found))
	for _, f := range found {
		isFound[f.Key] = true
	}
	for _, e := range b.records.entries {
		key := e.name.Key
		isStored := e.name.DB == db && !e.changed && e.current != nil
		if !isStored || isFound[key] || !strings.HasPrefix(key, prefix) || internalkey.IsReserved(key) {
			continue
		}
		if isInScanStep(key, cursor, next) {
			found = append(found, store.Found{Key: key, Type: e.current.Type})
		}
	}
	return found
}
