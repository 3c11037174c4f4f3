package store

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"math/rand/v2"

	"github.com/distcache/distcache/internal/base/combiner"
	"github.com/distcache/distcache/wire"
)

// Turns have the updates of a key wait for each other. Of many callers of [Update] for one key only one has its way at
// a time, and the others try again: without turns, some would do so until their contexts end. The updates that wait are
// carried out together, with one Load and one Put, each on what the one before has made. Make Turns with [NewTurns].
type Turns struct {
	seed  maphash.Seed
	turns *combiner.Combiner[*update]
}

// An update is a call of [Turns.Update].
type update struct {
	ctx    context.Context
	key    []byte
	change Change

	version uint64
	err     error
}

// NewTurns makes Turns for any number of callers.
func NewTurns() *Turns { return &Turns{maphash.MakeSeed(), combiner.New[*update]()} }

// Update is [Update], when it is this caller's turn, or another's for the same key. change may be called on another
// goroutine, but not after Update has returned. It must not call Update. All callers for a key have the same store. If
// change panics, so does the call of Update that had the turn, and those that were carried out with it return
// Disconnected.
//
// An update that another has followed at once has a version all the same, which no record has: a condition on it does
// not hold.
func (t *Turns) Update(ctx context.Context, s Records, key []byte, change Change) (version uint64, err error) {
	u := &update{ctx: ctx, key: key, change: change}
	runBatch := func(waiting func() []*update) int { return applyUpdates(s, waiting()) }
	failAfterPanic := func(u *update) { u.version, u.err = 0, wire.Disconnected }
	if !t.turns.Do(ctx, []uint64{maphash.Bytes(t.seed, key)}, u, runBatch, failAfterPanic) {
		return 0, wire.Disconnected
	}
	return u.version, u.err
}

// errSame says that no change has changed anything.
var errUnchanged = errors.New("the record stays as it is")

// maxBatchValueBytes bounds the bytes of the values that the updates of one turn make, but for the first.
const maxBatchValueBytes = 1 << 20

// carryOut carries out updates of one key, at least the first, and returns how many.
func applyUpdates(s Records, updates []*update) (n int) {
	var contexts []context.Context
	for i, u := range updates {
		if !bytes.Equal(u.key, updates[0].key) {
			updates = updates[:i]
			break
		}
		contexts = append(contexts, u.ctx)
	}
	ctx, cancel := combiner.SharedContext(contexts)
	defer cancel()
	var last *update // that has changed something
	version, err := Update(ctx, s, updates[0].key, func(old *wire.Record) (*wire.Record, error) {
		last, n = nil, 0
		for valueBytes := 0; n < len(updates) && valueBytes <= maxBatchValueBytes; n++ {
			u := updates[n]
			next, err := u.change(old)
			if err == nil && next != nil {
				err = wire.CheckStore(u.key, next)
			}
			if u.version, u.err = 0, err; err != nil {
				continue
			}
			last, old = u, nil
			if next != nil {
				u.version = rand.Uint64() | 1<<63 // beyond those of any log
				old = &wire.Record{Value: next.Value, Flags: next.Flags, Timeout: next.Timeout, Version: u.version}
				if n+1 < len(updates) { // whose callers may keep the value for longer than this one does
					old.Value = bytes.Clone(next.Value)
				}
				valueBytes += len(old.Value)
			}
		}
		if last == nil {
			return nil, errUnchanged
		}
		return old, nil
	})
	n = max(n, 1)
	for _, u := range updates[:n] {
		if err != nil && err != errUnchanged { // also for those that were refused: maybe for what was not stored
			u.version, u.err = 0, err
		}
	}
	if last != nil && err == nil {
		last.version = version
	}
	return n
}
