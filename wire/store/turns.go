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

// Turns serializes concurrent read-modify-write updates of the same key within one process. With plain [Update], only
// one of many concurrent callers succeeds per attempt, and some may retry until their contexts expire.
//
// Turns has a lock per key, and uses flat combining: the caller that holds the lock also applies the updates of the
// waiting callers. It applies them in sequence, with a single Load and a single Put. Create a Turns with [NewTurns].
type Turns struct {
	seed  maphash.Seed
	turns *combiner.Combiner[*update]
}

// An update holds the arguments and results of one call of [Turns.Update].
type update struct {
	ctx    context.Context
	key    []byte
	change Change

	version uint64
	err     error
}

// NewTurns returns a new Turns, which serializes updates of the same key. The result is safe for concurrent use.
func NewTurns() *Turns { return &Turns{maphash.MakeSeed(), combiner.New[*update]()} }

// Update is like the function [Update], but waits for the key's lock and may be batched with other updates of the same
// key. All callers for one key must pass the same store.
//
// change may run on another goroutine, but never after Update has returned. It must not call Update. If change panics,
// the panic propagates in the caller that holds the lock, and the other updates in the batch return Disconnected.
//
// An update that a later update in the same batch overwrites returns a synthetic version. No stored record has that
// version, so a condition on it always fails.
func (t *Turns) Update(ctx context.Context, s Records, key []byte, change Change) (version uint64, err error) {
	u := &update{ctx: ctx, key: key, change: change}
	runBatch := func(waiting func() []*update) int { return applyUpdates(s, waiting()) }
	failAfterPanic := func(u *update) { u.version, u.err = 0, wire.Disconnected }
	if !t.turns.Do(ctx, []uint64{maphash.Bytes(t.seed, key)}, u, runBatch, failAfterPanic) {
		return 0, wire.Disconnected
	}
	return u.version, u.err
}

// errUnchanged aborts the write at the end of a batch of updates. It is used when every update in the batch has failed,
// so that there is nothing to store.
var errUnchanged = errors.New("record unchanged")

// maxBatchValueBytes limits the memory used by one batch of updates. The batch ends once the values that its updates
// have produced exceed this many bytes in total.
const maxBatchValueBytes = 1 << 20

// applyUpdates applies a batch of updates for one key, in a single read-modify-write on the store s. It records each
// update's result in the update struct. It may stop before the end of the batch, and returns the number of updates that
// it processed, which is at least 1.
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
	var last *update // the last update that succeeded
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
				// Give the intermediate result a made-up version. Real versions never have the top bit set.
				u.version = rand.Uint64() | 1<<63
				old = &wire.Record{Value: next.Value, Flags: next.Flags, Timeout: next.Timeout, Version: u.version}
				// Copy the value if more updates follow in this batch. They may still use the value after this update's
				// caller has reused its buffer.
				if n+1 < len(updates) {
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
		// If the whole batch failed, report the batch's error for every update. Do so even for an update whose change
		// function returned its own error, because that function may have seen a value that was never stored.
		if err != nil && err != errUnchanged {
			u.version, u.err = 0, err
		}
	}
	if last != nil && err == nil {
		last.version = version
	}
	return n
}
