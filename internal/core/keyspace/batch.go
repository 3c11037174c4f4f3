package keyspace

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// errConflict says that what was read is no longer so, or never was at one moment: all has to be done again.
var errConflict = errors.New("a record has changed meanwhile")

// A batch has the records that works see and change which share a commit.
type batch struct {
	e       *Engine
	ctx     context.Context
	retry   retrier // lasts from one attempt to the next
	entries []*entry
	index   map[store.Name]*entry // the same, when there are many

	started     time.Time // when the first work of this attempt began to run
	shared      bool      // the batch has several commands, so it must be atomic or not happen at all
	legacyStore bool      // a read has fallen back to the requests of the first release
	conditional bool      // a work has depended on a record, so the batch cannot be committed in pieces
	late        bool      // a work that has run arrived after the batch's first read

	emptied       [wire.Databases]bool
	readCount     int   // how often records were read: at different moments
	producedBytes int   // bytes of the values that the works have made
	last          bool  // no other work follows that could see the changes of this one
	failed        error // of the store, or errConflict

	readBytes int // bytes of the values that were read
	written   int // bytes of the written values that the entries and the undo log refer to
	overhead  int // bytes of the entries and the undo log
	charged   int // the sum of charges
	charges   []charge
	payer     *budget.Lease // of the work that is running
	dropped   error         // why the last value was dropped: see reserveMemory
}

// An entry is a record as the works see it.
type entry struct {
	name store.Name

	known   bool          // what the store has was read:
	version uint64        // 0 if it has none
	ttl     time.Duration // until it expires, 0 for never

	inReadSet bool         // somebody has gone by that, so it must still be so at the commit
	current   *wire.Record // nil: there is none
	hasValue  bool         // now has its value
	changed   bool         // now is what a work has made
	changedBy *Txn         // the last that did
	saved     int          // so many entries its Tx.undo had when this one was last saved there
}

// find finds what is known of a record, nil if that is nothing.
func (b *batch) find(n store.Name) *entry {
	if b.index != nil {
		return b.index[n]
	}
	for _, e := range b.entries {
		if e.name == n {
			return e
		}
	}
	return nil
}

// entry finds a record, or makes room for what is to be known of it.
func (b *batch) entry(n store.Name) *entry {
	const few = 8
	if e := b.find(n); e != nil {
		return e
	}
	e := &entry{name: n, changed: b.emptied[n.DB]}
	b.entries = append(b.entries, e)
	b.overhead += entryCost + 2*len(n.Key)
	if b.index != nil {
		b.index[n] = e
	} else if len(b.entries) > few {
		b.index = make(map[store.Name]*entry, 2*few)
		for _, e := range b.entries {
			b.index[e.name] = e
		}
	}
	return e
}

// begin reads what works begin with.
func (b *batch) prefetch(txns []*Txn) {
	how := store.How(0)
	var names, others []store.Name
	b.payer = txns[0].Memory
	for i, txn := range txns {
		if !txn.Brief {
			how = store.Values
		}
		others = append(others, txn.Reads...)
		if i == 0 && len(txn.Watched) == 0 {
			names = txn.Names
			continue
		}
		names = append(slices.Clip(names), txn.Names...)
		for n := range txn.Watched {
			names = append(names, n)
		}
	}
	if b.retry.takeTurn && len(others) > 0 {
		b.retry.takeTurn = false
		b.read(others, how)
		b.retry.takeTurn = true
	} else {
		names = append(slices.Clip(names), others...)
	}
	if len(names) > 0 {
		b.read(names, how)
	}
}

func (b *batch) get(n store.Name, value bool) (*wire.Record, error) {
	e := b.find(n)
	if e == nil {
		if err := b.reserveMemory(entryCost); err != nil {
			return nil, err
		}
		e = b.entry(n)
	}
	if !e.changed {
		if !e.known || value && !e.hasValue {
			how := store.How(0)
			if value {
				how = store.Values
			}
			if err := b.read([]store.Name{n}, how); err != nil {
				return nil, err
			}
			if value && !e.hasValue {
				return nil, cmp.Or(b.dropped, ErrMemoryLimit)
			}
		}
		e.inReadSet, b.conditional = true, true
	}
	return e.current, b.failed
}

// read reads the records that are not known yet, or without their values. The error is that for which all ends, or
// that of reserveMemory.
func (b *batch) read(names []store.Name, how store.How) error {
	missing, hasNew := names, false
	turn := store.How(0)
	if b.retry.takeTurn {
		turn = store.ToChange
	}
	if len(b.entries) > 0 || len(names) > 1 {
		missing = nil
		for _, n := range names {
			if err := b.reserveMemory(0); err != nil {
				return err
			}
			e := b.entry(n)
			if !e.changed && (!e.known || how&store.Values != 0 && !e.hasValue) {
				missing = append(missing, n)
				hasNew = hasNew || !e.known
				if e.known { // This node has the turn already, and would wait for itself.
					turn = 0
				}
			}
		}
		if len(missing) > 1 {
			slices.SortFunc(missing, compareNames)
			missing = slices.Compact(missing)
		}
	} else {
		hasNew = true
	}
	for b.failed == nil && len(missing) > 0 {
		chunk := missing[:min(len(missing), wire.MaxParts)]
		missing = missing[len(chunk):]
		if how&store.Values != 0 {
			if err := b.reserveMemory(b.e.readHint(chunk)); err == budget.ErrBusy {
				return err
			}
		}
		records, err := b.fetch(chunk, how|turn)
		if err != nil {
			b.failed = err
			break
		}
		if hasNew { // a value that was left out is of the moment of its version
			b.readCount++
		}
		for i := range records {
			b.recordRead(b.entry(chunk[i]), &records[i], how&store.Values != 0)
		}
	}
	return b.failed
}

func compareNames(a, b store.Name) int {
	switch {
	case a.DB != b.DB:
		return int(a.DB) - int(b.DB)
	case a.Key < b.Key:
		return -1
	case a.Key > b.Key:
		return 1
	}
	return 0
}

// learn takes note of a record that was read.
func (b *batch) recordRead(e *entry, r *wire.Record, value bool) {
	if e.known && e.version != r.Version {
		b.failed = errConflict
		return
	}
	e.known, e.version, e.ttl = true, r.Version, r.Timeout
	if r.Version == 0 {
		e.current, e.hasValue = nil, true
		return
	}
	n := len(r.Value)
	if e.hasValue = value && !r.LeftOut; e.hasValue && n > 0 {
		if b.dropped = ErrMemoryLimit; b.readBytes+n <= maxReadBytes {
			b.dropped = b.reserveMemory(n)
		}
		if b.dropped != nil {
			r.Value, e.hasValue = nil, false
		} else {
			b.readBytes += n
		}
	}
	e.current = r
}

// empty deletes all records of a database.
func (b *batch) empty(db uint8, t *Tx) {
	t.undo = append(t.undo, entry{name: store.Name{DB: db}, changed: b.emptied[db]})
	wasEmptied := b.emptied[db]
	b.emptied[db] = true
	for _, e := range b.entries {
		if e.name.DB == db && !(wasEmptied && e.changed && e.current == nil) {
			t.save(e)
			e.current, e.changed, e.changedBy = nil, true, t.txn
		}
	}
}

// restore takes back a change: an entry as it was, or whether a database was emptied, which has no key.
func (b *batch) restore(was *entry) {
	if was.name.Key != "" {
		e := b.entry(was.name)
		b.written -= e.writtenSize()
		b.overhead -= undoCost
		*e = *was
		return
	}
	b.emptied[was.name.DB] = was.changed
	for _, e := range b.entries { // those that were unknown before
		if e.name.DB == was.name.DB && !was.changed && e.changed && e.changedBy == nil {
			*e = entry{name: e.name}
		}
	}
}
