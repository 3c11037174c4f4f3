package fronttest

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Wrap returns three views of m, one for each kind of store that a server treats differently:
//   - an in-memory store that returns immediately
//   - a blocking store
//   - an asynchronous store that uses callbacks
func Wrap(m *store.Memory) []store.Records {
	return []store.Records{m, Waiting(m), callbackStore{waiting{m, m}}}
}

// EachKind runs test once for each kind of store that [Wrap] returns, with an empty store. It uses
// [testutil.SerialBubble], so test may measure the memory of the process.
func EachKind(t *testing.T, test func(t *testing.T, s store.Records)) {
	for kind, name := range []string{"prompt", "waiting", "async"} {
		t.Run(name, func(t *testing.T) {
			testutil.SerialBubble(t, func(t *testing.T) {
				m := store.NewMemory(0)
				t.Cleanup(func() { m.Close() })
				test(t, Wrap(m)[kind])
			})
		})
	}
}

// Waiting wraps m so that a server treats it as a blocking store, although it responds from memory.
func Waiting(m *store.Memory) store.Records { return waiting{m, m} }

type waiting struct {
	store.Wide
	store.Counter
}

// Narrow wraps m so that it does not implement [store.Wide], like a cluster with a node of the second release.
func Narrow(m *store.Memory) store.Records {
	return struct {
		store.Keyspace
		store.Counter
	}{m, m}
}

// Old wraps m so that it does not implement [store.Keyspace], like a cluster that still has a node of the first
// release.
func Old(m *store.Memory) store.Records {
	return struct {
		store.Records
		store.Counter
	}{m, m}
}

type callbackStore struct{ waiting }

func (c callbackStore) Start(r *store.Request, deadline time.Time, done store.Completion) {
	callBack(c.Wide, r, deadline, done)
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

// A Slow is a store whose timing the test controls. Each operation on a record announces itself on the channel Calls.
// It then blocks until the test releases it or its context is done. A Slow does not implement [store.Keyspace].
type Slow struct {
	store.Records
	Calls chan Call
}

// A Call is a call that is blocked in a [Slow] store.
type Call struct {
	Op  store.Op
	Key string
	End chan error // send nil to execute the call, or an error to fail it
}

// NewSlow returns an empty Slow store.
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

// Next waits for the next n calls and returns them by key. The calls stay blocked.
func (s *Slow) Next(n int) map[string]Call {
	all := make(map[string]Call)
	for range n {
		c := <-s.Calls
		all[c.Key] = c
	}
	return all
}

// WantInOrder releases the next calls one at a time. It fails the test unless the calls are for keys, in that order,
// and none starts before the previous call is released.
func (s *Slow) WantInOrder(t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		c := <-s.Calls
		synctest.Wait()
		if c.Key != key || len(s.Calls) > 0 {
			t.Errorf("got a call for %q and %d concurrent calls, want only one for %q", c.Key, len(s.Calls), key)
		}
		c.End <- nil
	}
}

// AnswerAll releases every call with err until the test ends. If err is nil, the calls are executed.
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

// async adapts a Slow store to [store.AsyncStore], so that requests do not block a goroutine of the server.
type async struct{ *Slow }

func (a async) Start(r *store.Request, deadline time.Time, done store.Completion) {
	callBack(a.Slow, r, deadline, done)
}

// Slowly runs test twice in a [testutil.Bubble] with a [Slow] store, whose calls block until the test releases them.
// The first run uses the store's blocking interface, and the second its asynchronous interface. The test releases calls
// through s, and must give its last argument to the server as the store.
func Slowly(t *testing.T, test func(t *testing.T, s *Slow, as store.Records)) {
	testutil.RunBubble(t, "waiting", func(t *testing.T) { s := NewSlow(t); test(t, s, s) })
	testutil.RunBubble(t, "async", func(t *testing.T) { s := NewSlow(t); test(t, s, async{s}) })
}
