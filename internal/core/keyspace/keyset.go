package keyspace

import (
	"errors"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/base/scanorder"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file lists and counts keys within a transaction.
//
//  1. Every result includes all uncommitted changes of the batch.
//  2. A batch that has listed or counted the keys of a database has that database's virtual record [virtualkey.KeySet]
//     in its read set. If another client creates or deletes a key before the commit (a phantom), that record's version
//     changes and the batch is retried.
//  3. Rule 2 has three exceptions. A scan that is a whole request, and comes first in its batch, needs no check. Count
//     only provides statistics. An older store, which reports the virtual record as absent, cannot check it.

func keySetName(db uint8) store.Name { return store.Name{DB: db, Key: virtualkey.KeySet} }

// Scan returns one step of a scan of database db, like the Scan method of [store.Keyspace]. It omits distcache's
// internal keys (see [store.IsOwn]). The transaction is retried if a key is created or deleted before it commits.
func (t *Tx) Scan(db uint8, cursor uint64, count int, prefix string) (found []store.Found, next uint64, err error) {
	b := t.b
	if b.emptied[db] || mutant.NoPhantomCheck {
		return b.scan(db, cursor, count, prefix)
	}
	keySet := b.entry(keySetName(db))
	if err := b.read([]store.Name{keySet.name}, 0); err != nil {
		return nil, 0, err
	}
	found, next, err = b.scan(db, cursor, count, prefix)
	if err != nil || keySet.version == 0 {
		return found, next, err
	}
	if keySet.inReadSet {
		// Read the version of the database's key set again, to detect keys created or deleted since the previous scan
		// step. The check cannot wait for the end of the batch, because a read-only batch that has read only one record
		// is not validated.
		records, err := b.readStored([]store.Name{keySet.name})
		if err != nil {
			return nil, 0, err
		}
		b.recordRead(keySet, &records[0], false)
	}
	keySet.inReadSet = true
	return found, next, b.failed
}

// ScanAlone is like Scan, for a transaction that only scans. Each step is atomic, but different steps may see different
// sets of keys. In return, concurrent writes never force a retry, unless the transaction shares its batch with others.
func (t *Tx) ScanAlone(db uint8, cursor uint64, count int, prefix string) ([]store.Found, uint64, error) {
	if len(t.b.entries) > 0 || slices.Contains(t.b.emptied[:], true) {
		return t.Scan(db, cursor, count, prefix)
	}
	return t.b.scan(db, cursor, count, prefix)
}

// scan reads one scan step from the store, and merges the batch's uncommitted changes into the result.
func (b *batch) scan(db uint8, cursor uint64, count int, prefix string) (found []store.Found, next uint64, err error) {
	if b.failed == nil && !b.emptied[db] {
		found, next, b.failed = b.e.scan(b.ctx, db, cursor, count, prefix)
		b.readCount++
	}
	if b.failed != nil {
		return nil, 0, b.failed
	}
	// stored is the set of records that the store's scan returned and that the batch has changed.
	stored := make(map[*entry]bool)
	found = slices.DeleteFunc(found, func(f store.Found) bool {
		e := b.find(store.Name{DB: db, Key: f.Key})
		if e != nil && e.changed {
			stored[e] = true
		}
		return stored[e]
	})
	for _, e := range b.entries {
		if e.name.DB != db || !e.changed || e.current == nil || !strings.HasPrefix(e.name.Key, prefix) {
			continue
		}
		// Return an uncommitted new key in the scan step that covers its position. The client may continue the scan
		// after the commit, and must see the key exactly once.
		if at := scanorder.Position(e.name.Key); stored[e] || at >= cursor && (at < next || next == 0) {
			found = append(found, store.Found{Key: e.name.Key, Type: e.current.Type})
		}
	}
	return slices.DeleteFunc(found, func(f store.Found) bool { return store.IsOwn([]byte(f.Key)) }), next, nil
}

// Size returns the number of records in database db. The parameter hidden names one record that is not counted. The
// transaction is retried if a key is created or deleted before the transaction commits.
func (t *Tx) Size(db uint8, hidden store.Name) (uint64, error) {
	b := t.b
	// Start from the store's key count. Subtract the stored records that are hidden or that the batch has changed. Then
	// add the records that the batch has written.
	names, size := []store.Name{keySetName(db)}, int64(0)
	if hidden.DB == db {
		names = append(names, hidden)
	}
	for _, e := range b.entries {
		if e.name.DB == db && e.changed && e.name != hidden {
			names = append(names, e.name)
			if e.current != nil {
				size++
			}
		}
	}
	if b.emptied[db] {
		return uint64(size), b.failed
	}
	records, err := b.readStored(names)
	if err != nil {
		return 0, err
	}
	for _, r := range records[1:] {
		if r.Version != 0 {
			size--
		}
	}
	// An older store does not have the virtual record that holds the key count. Get the count from its statistics
	// instead.
	if records[0].Version == 0 {
		all, err := b.countStored()
		return uint64(max(size+int64(all[db].Records), 0)), err
	}
	if !mutant.NoPhantomCheck {
		keySet := b.entry(names[0])
		b.recordRead(keySet, &records[0], false)
		keySet.inReadSet = true
	}
	return uint64(max(size+int64(records[0].Flags), 0)), b.failed
}

// Count returns key statistics for all databases. Concurrent writes do not force a retry of the transaction, so the
// numbers may be inexact while other clients write.
func (t *Tx) Count() ([wire.Databases]store.Count, error) {
	b := t.b
	all, err := b.countStored()
	if err != nil {
		return all, err
	}
	for db, emptied := range b.emptied {
		if emptied {
			all[db] = store.Count{}
		}
	}
	var replaced []store.Name
	for _, e := range b.entries {
		if e.changed && !b.emptied[e.name.DB] {
			replaced = append(replaced, e.name)
		}
		if c := &all[e.name.DB]; e.changed && e.current != nil {
			c.Records++
			if e.current.Timeout != 0 {
				c.Expiring++
			}
		}
	}
	records, err := b.readStored(replaced)
	for i, r := range records {
		if c := &all[replaced[i].DB]; r.Version != 0 {
			c.Records -= min(c.Records, 1)
			if r.Timeout != 0 {
				c.Expiring -= min(c.Expiring, 1)
			}
		}
	}
	return all, err
}

// countStored returns the store's key counts per database. An error aborts the batch, except for ErrNeedsUpgrade,
// because the Redis INFO command can continue without the counts.
func (b *batch) countStored() (all [wire.Databases]store.Count, err error) {
	if b.failed != nil {
		return all, b.failed
	}
	if all, err = b.e.count(b.ctx); !errors.Is(err, ErrNeedsUpgrade) {
		b.failed = err
	}
	return all, err
}

// readStored reads the current metadata of the named records from the store, without values. It ignores the batch's
// uncommitted changes and adds nothing to the read set. Up to [wire.MaxParts] records are read atomically.
func (b *batch) readStored(names []store.Name) (all []wire.Record, err error) {
	for chunk := range slices.Chunk(names, wire.MaxParts) {
		if b.failed != nil {
			break
		}
		records, err := b.fetch(chunk, 0)
		if errors.Is(err, ErrNeedsUpgrade) && chunk[0].DB != 0 { // a store of the first release has only database 0
			records, err = make([]wire.Record, len(chunk)), nil
		}
		all, b.failed = append(all, records...), err
		b.readCount++
	}
	return all, b.failed
}

// Atomic reports whether the store can commit changes to several records atomically, as far as the reads so far have
// shown. A store of the first release cannot.
func (t *Tx) Atomic() bool { return !t.b.legacyStore }
