package fronttest

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Wrap makes stores of m of all kinds that a listener treats differently: one that answers at once, one for which
// callers wait, and one that calls back.
func Wrap(m *store.Memory) []store.Records {
	return []store.Records{m, Waiting(m), callbackStore{waiting{m, m}}}
}

// Waiting makes a store of m for which callers wait, though it answers from memory.
func Waiting(m *store.Memory) store.Records { return waiting{m, m} }

type waiting struct {
	store.Keyspace
	store.Counter
}

// Old makes a store of m as a cluster is that has a node of the first release: it is no [store.Keyspace].
func Old(m *store.Memory) store.Records {
	return struct {
		store.Records
		store.Counter
	}{m, m}
}

type callbackStore struct{ waiting }

func (c callbackStore) Start(r *store.Request, deadline time.Time, done store.Completion) {
	callBack(c.Keyspace, r, deadline, done)
}

func callBack(s store.Records, r *store.Request, deadline time.Time, done store.Completion) {
	kept := *r
	kept.ID, kept.Data = bytes.Clone(r.ID), bytes.Clone(r.Data)
	go func() {
		ctx, cancel := context.WithDeadline(context.Background(), deadline)
		defer cancel()
		done.Done(store.Do(ctx, s, &kept))
	}()
}

// A Slow store is one that is not in memory: each call waits until the test lets it go on, or for its context. It is no
// [store.Keyspace].
type Slow struct {
	store.Records
	Calls chan Call
}

// A Call is a call of a Slow store.
type Call struct {
	Op  store.Op
	Key string
	End chan error // nil has the call carried out
}

// NewSlow makes a Slow store without any records.
func NewSlow(t *testing.T) *Slow {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	return &Slow{m, make(chan Call, 1000)}
}

func (s *Slow) wait(ctx context.Context, op store.Op, key []byte) error {
	c := Call{op, string(key), make(chan error, 1)}
	s.Calls <- c
	select {
	case err := <-c.End:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Slow) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	if err := s.wait(ctx, store.Load, key); err != nil {
		return wire.Record{}, err
	}
	return s.Records.Load(ctx, key, value)
}

func (s *Slow) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	if err := s.wait(ctx, store.Put, key); err != nil {
		return 0, err
	}
	return s.Records.Put(ctx, key, r, c)
}

func (s *Slow) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	if err := s.wait(ctx, store.Erase, key); err != nil {
		return err
	}
	return s.Records.Erase(ctx, key, c)
}

func (s *Slow) Clear(ctx context.Context) error {
	if err := s.wait(ctx, store.Clear, nil); err != nil {
		return err
	}
	return s.Records.Clear(ctx)
}

// Next are the next calls, by key.
func (s *Slow) Next(n int) map[string]Call {
	all := make(map[string]Call)
	for range n {
		c := <-s.Calls
		all[c.Key] = c
	}
	return all
}

// WantInOrder lets the next calls proceed. They must be for these keys, and each must start after the previous one.
func (s *Slow) WantInOrder(t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		c := <-s.Calls
		if c.Key != key || len(s.Calls) > 0 {
			t.Errorf("got a call for %q and %d concurrent calls, want only one for %q", c.Key, len(s.Calls), key)
		}
		c.End <- nil
	}
}

// AnswerAll ends all calls in the same way until the test has ended.
func (s *Slow) AnswerAll(t *testing.T, err error) {
	go func() {
		for {
			select {
			case c := <-s.Calls:
				c.End <- err
			case <-t.Context().Done():
				return
			}
		}
	}()
}

// async is a slow store that carries requests out without a goroutine of the listener.
type async struct{ *Slow }

func (a async) Start(r *store.Request, deadline time.Time, done store.Completion) {
	callBack(a.Slow, r, deadline, done)
}

// SlowlyInBubble is like [Slowly], for a test of timeouts: each store runs in a [testutil.Bubble].
func SlowlyInBubble(t *testing.T, test func(t *testing.T, s *Slow, as store.Records)) {
	testutil.RunBubble(t, "waiting", func(t *testing.T) { s := NewSlow(t); test(t, s, s) })
	testutil.RunBubble(t, "async", func(t *testing.T) { s := NewSlow(t); test(t, s, async{s}) })
}

// Slowly runs a test with a store that waits, and with one that calls back. as is what a server is to serve.
func Slowly(t *testing.T, test func(t *testing.T, s *Slow, as store.Records)) {
	t.Run("waiting", func(t *testing.T) { s := NewSlow(t); test(t, s, s) })
	t.Run("async", func(t *testing.T) { s := NewSlow(t); test(t, s, async{s}) })
}
