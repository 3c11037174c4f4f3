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

// errAgain says that what was read is no longer so, or never was at one moment: all has to be done again.
var errAgain = errors.New("a record has changed meanwhile")

// A batch has the records that works see and change which share a commit.
type batch struct {
	e     *Engine
	ctx   context.Context
	retry retrier // lasts from one attempt to the next
	list  []*entry
	many  map[store.Name]*entry // the same, when there are many

	started     time.Time // when the first work of this attempt began to run
	shared      bool      // the batch has several commands, so it must be atomic or not happen at all
	oldStore    bool      // a read has fallen back to the requests of the first release
	conditional bool      // a work has depended on a record, so the batch cannot be committed in pieces
	late        bool      // a work that has run arrived after the batch's first read

	emptied [wire.Databases]bool
	moments int   // how often records were read: at different moments
	made    int   // bytes of the values that the works have made
	last    bool  // no other work follows that could see the changes of this one
	failed  error // of the store, or errAgain

	held     int // bytes of the values that were read
	written  int // bytes of the written values that the entries and the undo log refer to
	overhead int // bytes of the entries and the undo log
	charged  int // the sum of charges
	charges  []charge
	payer    *budget.Lease // of the work that is running
	dropped  error         // why the last value was dropped: see reserveMemory
}

// An entry is a record as the works see it.
type entry struct {
	name store.Name

	known   bool          // what the store has was read:
	version uint64        // 0 if it has none
	left    time.Duration // until it expires, 0 for never

	needed  bool         // somebody has gone by that, so it must still be so at the commit
	now     *wire.Record // nil: there is none
	whole   bool         // now has its value
	changed bool         // now is what a work has made
	by      *Work        // the last that did
	saved   int          // so many entries its Tx.undo had when this one was last saved there
}

// find finds what is known of a record, nil if that is nothing.
func (b *batch) find(n store.Name) *entry {
	if b.many != nil {
		return b.many[n]
	}
	for _, e := range b.list {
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
	b.list = append(b.list, e)
	b.overhead += entryCost + 2*len(n.Key)
	if b.many != nil {
		b.many[n] = e
	} else if len(b.list) > few {
		b.many = make(map[store.Name]*entry, 2*few)
		for _, e := range b.list {
			b.many[e.name] = e
		}
	}
	return e
}

// begin reads what works begin with.
func (b *batch) begin(all []*Work) {
	how := store.How(0)
	var names, others []store.Name
	b.payer = all[0].Memory
	for i, w := range all {
		if !w.Brief {
			how = store.Values
		}
		others = append(others, w.Reads...)
		if i == 0 && len(w.Watched) == 0 {
			names = w.Names
			continue
		}
		names = append(slices.Clip(names), w.Names...)
		for n := range w.Watched {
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
		if !e.known || value && !e.whole {
			how := store.How(0)
			if value {
				how = store.Values
			}
			if err := b.read([]store.Name{n}, how); err != nil {
				return nil, err
			}
			if value && !e.whole {
				return nil, cmp.Or(b.dropped, ErrMuch)
			}
		}
		e.needed, b.conditional = true, true
	}
	return e.now, b.failed
}

// read reads the records that are not known yet, or without their values. The error is that for which all ends, or
// that of reserveMemory.
func (b *batch) read(names []store.Name, how store.How) error {
	ask, again := names, false
	turn := store.How(0)
	if b.retry.takeTurn {
		turn = store.ToChange
	}
	if len(b.list) > 0 || len(names) > 1 {
		ask = nil
		for _, n := range names {
			if err := b.reserveMemory(0); err != nil {
				return err
			}
			e := b.entry(n)
			if !e.changed && (!e.known || how&store.Values != 0 && !e.whole) {
				ask = append(ask, n)
				again = again || !e.known
				if e.known { // This node has the turn already, and would wait for itself.
					turn = 0
				}
			}
		}
		if len(ask) > 1 {
			slices.SortFunc(ask, compare)
			ask = slices.Compact(ask)
		}
	} else {
		again = true
	}
	for b.failed == nil && len(ask) > 0 {
		some := ask[:min(len(ask), wire.MaxParts)]
		ask = ask[len(some):]
		if how&store.Values != 0 {
			if err := b.reserveMemory(b.e.readHint(some)); err == budget.ErrBusy {
				return err
			}
		}
		records, err := b.fetch(some, how|turn)
		if err != nil {
			b.failed = err
			break
		}
		if again { // a value that was left out is of the moment of its version
			b.moments++
		}
		for i := range records {
			b.learn(b.entry(some[i]), &records[i], how&store.Values != 0)
		}
	}
	return b.failed
}

func compare(a, b store.Name) int {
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
func (b *batch) learn(e *entry, r *wire.Record, value bool) {
	if e.known && e.version != r.Version {
		b.failed = errAgain
		return
	}
	e.known, e.version, e.left = true, r.Version, r.Timeout
	if r.Version == 0 {
		e.now, e.whole = nil, true
		return
	}
	n := len(r.Value)
	if e.whole = value && !r.LeftOut; e.whole && n > 0 {
		if b.dropped = ErrMuch; b.held+n <= maxHeld {
			b.dropped = b.reserveMemory(n)
		}
		if b.dropped != nil {
			r.Value, e.whole = nil, false
		} else {
			b.held += n
		}
	}
	e.now = r
}

// empty deletes all records of a database.
func (b *batch) empty(db uint8, t *Tx) {
	t.undo = append(t.undo, entry{name: store.Name{DB: db}, changed: b.emptied[db]})
	again := b.emptied[db]
	b.emptied[db] = true
	for _, e := range b.list {
		if e.name.DB == db && !(again && e.changed && e.now == nil) {
			t.save(e)
			e.now, e.changed, e.by = nil, true, t.w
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
	for _, e := range b.list { // those that were unknown before
		if e.name.DB == was.name.DB && !was.changed && e.changed && e.by == nil {
			*e = entry{name: e.name}
		}
	}
}
