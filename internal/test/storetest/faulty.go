package storetest

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Faulty store wraps a correct store, and injects the faults that its boolean fields select. Most faults are
// intermittent: they affect every nth eligible request, where n is the field Every.
type Faulty struct {
	store.Store
	Every int64
	count atomic.Int64

	Lose      bool // Lose makes ADD return OK without storing the session.
	Resurrect bool // Resurrect makes REMOVE return OK without removing the session.
	Alter     bool // Alter makes GET change the last byte of the data.
	Cut       bool // Cut makes GET drop the last byte of the data.
	Duplicate bool // Duplicate makes an ADD of an existing session return OK.
	Replace   bool // Replace makes an ADD overwrite an existing session but return MATCHING_SESSION.
	Deny      bool // Deny makes an ADD store a new session but return MATCHING_SESSION.
	Forget    bool // Forget makes GET report an existing session as absent.
	Absent    bool // Absent makes HAVE report an absent session as present.
	Early     bool // Early halves every session timeout.
	Immortal  bool // Immortal adds an hour to every session timeout.
	Fail      bool // Fail makes ADD and REMOVE return DISCONNECTED. Half of the failed requests are still executed.
}

func (b *Faulty) shouldFail() bool { return b.count.Add(1)%b.Every == 0 }

func (b *Faulty) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	switch {
	case b.Early:
		timeout /= 2
	case b.Immortal:
		timeout += time.Hour
	}
	there := b.Store.Have(ctx, id) == nil
	switch {
	case b.Fail && b.shouldFail():
		if b.count.Load()/b.Every%2 == 0 {
			_ = b.Store.Add(ctx, id, data, timeout)
		}
		return wire.Disconnected
	case b.Lose && !there && b.shouldFail(), b.Duplicate && there && b.shouldFail():
		return nil
	case b.Replace && there && b.shouldFail():
		_ = b.Store.Remove(ctx, id)
		_ = b.Store.Add(ctx, id, data, timeout)
		return wire.MatchingSession
	case b.Deny && !there && b.shouldFail():
		_ = b.Store.Add(ctx, id, data, timeout)
		return wire.MatchingSession
	}
	return b.Store.Add(ctx, id, data, timeout)
}

func (b *Faulty) Get(ctx context.Context, id []byte) ([]byte, error) {
	data, err := b.Store.Get(ctx, id)
	switch {
	case err != nil:
	case b.Alter && b.shouldFail():
		data = append([]byte(nil), data...)
		data[len(data)-1]++
	case b.Cut && b.shouldFail():
		data = data[:len(data)-1]
	case b.Forget && b.shouldFail():
		return nil, wire.NotOK
	}
	return data, err
}

func (b *Faulty) Remove(ctx context.Context, id []byte) error {
	switch {
	case b.Resurrect && b.Store.Have(ctx, id) == nil && b.shouldFail():
		return nil
	case b.Fail && b.shouldFail():
		if b.count.Load()/b.Every%2 == 0 {
			_ = b.Store.Remove(ctx, id)
		}
		return wire.Disconnected
	}
	return b.Store.Remove(ctx, id)
}

func (b *Faulty) Have(ctx context.Context, id []byte) error {
	err := b.Store.Have(ctx, id)
	if err != nil && b.Absent && b.shouldFail() {
		return nil
	}
	return err
}
