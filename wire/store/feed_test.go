package store_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This example receives a message, and learns that a session has ended. It works with any store that is a Feed,
// including a client, a proxy and a cluster node.
func ExampleWatch() {
	s := store.NewMemory(0)
	defer s.Close()
	ctx := context.Background()

	start, err := store.Now(ctx, s)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("publish:", store.Publish(ctx, s, "news", []byte("hello")))
	fmt.Println("add:", s.Add(ctx, []byte("alice"), []byte("session data"), time.Millisecond))

	for e, err := range store.Watch(ctx, s, start,
		wire.Filter{Kinds: wire.Published, Prefix: "news"},
		wire.Filter{Kinds: wire.SessionExpired | wire.SessionRemoved | wire.SessionEvicted}) {
		if err != nil { // after store.ErrMissed, start again from store.Now
			fmt.Println(err)
			return
		}
		fmt.Printf("%v: %s %q\n", e.Kind, e.Key, e.Data)
		if e.Kind == wire.SessionExpired {
			break
		}
	}

	// Output:
	// publish: <nil>
	// add: <nil>
	// published: news "hello"
	// session-expired: alice ""
}

func TestMemoryEvictionEvents(t *testing.T) {
	m := store.NewMemory(1)
	defer m.Close()
	start := storetest.Now(t, m)
	testutil.OK(t, m.Add(t.Context(), []byte("s"), []byte("data"), time.Hour))
	for _, key := range []string{"a", "b"} {
		_, err := m.Put(t.Context(), []byte(key), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
	}
	storetest.WantEvents(t, m, start, []wire.Filter{{Kinds: wire.AllKinds}},
		"session-added 0 s", "stored 0 a", "session-evicted 0 s", "stored 0 b", "evicted 0 a")
}

// A flakyFeed fails every second call.
type flakyFeed struct {
	store.Feed
	calls int
}

func (f *flakyFeed) Events(ctx context.Context, after wire.Position, of []wire.Filter) ([]wire.Event,
	wire.Position, error) {
	if f.calls++; f.calls%2 == 1 {
		return nil, wire.Position{}, wire.Disconnected
	}
	return f.Feed.Events(ctx, after, of)
}

// TestWatchEnds checks that Watch starts at the present, retries failed calls, and ends with exactly one error.
func TestWatchEnds(t *testing.T) {
	for _, want := range []error{context.Canceled, store.ErrFeedClosed, store.ErrMissed} {
		synctest.Test(t, func(t *testing.T) {
			m, other := store.NewMemory(0), store.NewMemory(0)
			defer m.Close()
			defer other.Close()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			storetest.Now(t, m)
			go func() {
				for _, channel := range []string{"before", "one", "two"} {
					_ = store.Publish(ctx, m, channel, nil)
					time.Sleep(time.Second)
				}
			}()
			synctest.Wait()
			f := &flakyFeed{Feed: m}
			var got []string
			for e, err := range store.Watch(ctx, f, wire.Position{}, storetest.AllEvents) {
				switch got = append(got, e.Key); {
				case err != nil && !errors.Is(err, want):
					t.Errorf("Watch ended with %v, want %v", err, want)
				case e.Key != "two":
				case want == context.Canceled:
					cancel()
				case want == store.ErrFeedClosed:
					m.Close()
				default:
					f.Feed = other
				}
			}
			if !slices.Equal(got, []string{"one", "two", ""}) {
				t.Errorf("before %v, got %q", want, got)
			}
			synctest.Sleep(time.Second) // let the publisher finish
		})
	}
}
