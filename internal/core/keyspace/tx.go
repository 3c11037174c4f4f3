package keyspace

import (
	"bytes"
	"context"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Tx is what a [Work] does: it sees records as they were at one moment, with its own changes, and all changes take
// place together when it has ended. What its methods return as an error is for Run to return. Only one goroutine may
// use a Tx at a time.
type Tx struct {
	b     *batch
	txn   *Txn
	undo  []entry // as they were before the changes of this Tx
	marks []int   // places in undo to which Undo may still return
}

// Context is done when the work has no more time.
func (t *Tx) Context() context.Context { return t.b.ctx }

// Get returns a record, nil if there is none. It must not be written to, nor its value: copy the struct, change the
// copy, and give that to Put. A record that the batch has written has a provisional version, which is replaced in place
// by the real version when the batch commits.
func (t *Tx) Get(n store.Name) (*wire.Record, error) { return t.b.get(n, true) }

// Look is Get for one who needs no value: there may be none in the record.
func (t *Tx) Look(n store.Name) (*wire.Record, error) { return t.b.get(n, false) }

// Fetch reads records together that Get and Look will ask for. It saves time, and is never needed.
func (t *Tx) Fetch(names []store.Name, values bool) error {
	how := store.How(0)
	if values {
		how = store.Values
	}
	return t.b.read(names, how)
}

// Put stores a record, or deletes it if r is nil. A record whose Timeout is as Get has returned it keeps its expiry to
// the millisecond. The Tx keeps r and its value until the work has ended. The error is that of [wire.CheckRecord],
// ErrLarge or [budget.ErrBusy]: then nothing has changed.
func (t *Tx) Put(n store.Name, r *wire.Record) error {
	size := 0
	if r != nil {
		if err := wire.CheckRecord([]byte(n.Key), r); err != nil {
			return err
		}
		size = len(r.Value)
	}
	if err := t.reserveWrite(size); err != nil {
		return err
	}
	if r != nil {
		next := *r
		if !t.b.last { // other works see the value, for longer than this one may have it
			next.Value = bytes.Clone(r.Value)
		}
		next.Version = provisionalVersion()
		t.b.producedBytes += len(r.Value)
		r = &next
	}
	e := t.b.entry(n)
	t.save(e)
	e.saved = len(t.undo)
	e.current, e.changed, e.hasValue, e.changedBy = r, true, true, t.txn
	return nil
}

// reserveWrite charges a value of size bytes that Put is about to keep.
func (t *Tx) reserveWrite(size int) error {
	b := t.b
	if b.written+size > maxWritten && b.conditional {
		return ErrTooLarge
	}
	b.written += size
	err := b.reserveMemory(entryCost + undoCost)
	if err != nil {
		b.written -= size
	}
	if err == ErrMemoryLimit {
		return ErrTooLarge
	}
	return err
}

// Empty deletes all records of a database.
func (t *Tx) Empty(db uint8) { t.b.empty(db, t) }

// save keeps an entry as it is, for Undo.
func (t *Tx) save(e *entry) {
	if e.changedBy != t.txn {
		e.saved = 0 // by another Tx
	}
	t.undo = append(t.undo, *e)
	t.b.overhead += undoCost
}

// Mark is a place to which Undo can return, until Undo or Keep is called for it. Marks end in the reverse order.
func (t *Tx) Mark() int {
	t.marks = append(t.marks, len(t.undo))
	return len(t.undo)
}

// Keep ends the last Mark: what was done since then stays, or is taken back with what was done before. So of the values
// that a record has had between two marks, only the first is still needed: a transaction may change a large one
// thousands of times.
func (t *Tx) Keep() {
	last, from := len(t.marks)-1, 0
	mark := t.marks[last]
	if t.marks = t.marks[:last]; last > 0 {
		from = t.marks[last-1]
	}
	for i := mark; i < len(t.undo); i++ {
		if was := &t.undo[i]; was.saved > from { // Undo would replace this value by an earlier one.
			t.b.written -= was.writtenSize()
			was.current = nil
		}
	}
	for n := len(t.undo) - 1; n >= 0 && t.undo[n].saved > from; n-- {
		t.b.entry(t.undo[n].name).saved = t.undo[n].saved
		t.undo = t.undo[:n]
		t.b.overhead -= undoCost
	}
}

// Undo takes back all changes since a Mark; since the beginning, if that is 0.
func (t *Tx) Undo(mark int) {
	if last := len(t.marks) - 1; last >= 0 {
		t.marks = t.marks[:last]
	}
	for len(t.undo) > mark {
		was := t.undo[len(t.undo)-1]
		t.undo = t.undo[:len(t.undo)-1]
		t.b.restore(&was)
	}
}

// watched tells whether the records that are watched have the versions that they must have.
func (t *Tx) checkWatched() error {
	for n, version := range t.txn.Watched {
		r, err := t.Look(n)
		if err != nil {
			return err
		}
		if e := t.b.entry(n); e.changed || r == nil && version != 0 || r != nil && r.Version != version {
			return ErrWatched
		}
	}
	return nil
}
