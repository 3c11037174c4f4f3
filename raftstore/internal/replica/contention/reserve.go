package contention

import (
	"context"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/reservation"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// reserve handles a client's request to reserve keys, which delays other clients' writes to them, or to release that
// reservation. Such a request is marked by a special key in names. reserve returns false if names has no such key.
func (t *Turns) reserve(ctx context.Context, names []state.Name) bool {
	marked, granted := t.reservations.Request(ctx, func(yield func(reservation.Name) bool) {
		for _, n := range names {
			if !yield(reservation.Name{DB: n.In.DB(), Key: string(n.ID)}) {
				return
			}
		}
	})
	if granted && t.Settle != nil {
		// A client has just reserved the keys and will read them next. Wait for all earlier writes, so that the read
		// sees them.
		t.Settle(ctx)
	}
	return marked
}

// Delay returns the reservations that ops have to wait for, or nil. See [reservation.Table.Delay].
func (t *Turns) Delay(ops []entry.Op) *reservation.Delay {
	if t.reservations.Empty() {
		return nil
	}
	names := t.changedKeySets(ops)
	// Leave out the records that ops only check. A delayed write holds up the next reservation of its records, and a
	// client that may only read a record must not be able to do that.
	for n := range recordsOf(ops, false) {
		names = append(names, reservation.Name{DB: n.in.DB(), Key: n.key})
	}
	return t.reservations.Delay(slices.Values(names))
}

// NoteRules ends all reservations if ops have changed the access rules, because their holders may have lost access. It
// does so when no node can be using the old rules any more.
func (t *Turns) NoteRules(ops []entry.Op) {
	if ops[0].OnRecord() && string(ops[0].ID) == internalkey.Access {
		time.AfterFunc(2*access.Lease, t.reservations.ReleaseAll)
	}
}

// changedKeySets finds the databases in which ops would create or delete a key. For each, it returns the special name
// under which a client can reserve that database's whole set of keys.
func (t *Turns) changedKeySets(ops []entry.Op) (names []reservation.Name) {
	var changed [wire.Databases]bool
	note := func(do wire.Do, db uint8, key []byte) {
		if changed[db] || t.Exists == nil || internalkey.SurvivesFlush(key) {
			return
		}
		if virtualkey.ChangesKeySet(do, t.Exists(state.Database(db), key)) {
			changed[db] = true
			names = append(names, reservation.Name{DB: db, Key: virtualkey.KeySet})
		}
	}
	for i := range ops {
		switch op := &ops[i]; op.Kind {
		case entry.Store:
			note(wire.DoStore, 0, op.ID)
		case entry.Erase:
			note(wire.DoErase, 0, op.ID)
		case entry.ClearRecords:
			note(wire.DoEmpty, 0, nil)
		case entry.Change:
			for p := range entry.Parts(op.Data) {
				if !codec.IsPageDB(p.DB) {
					note(p.Do, p.DB, p.Key)
				}
			}
		}
	}
	return names
}
