package hub_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/hub"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestMatching(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		h := newHub(t, s)
		exact := newRecorder(t, h, channel("ab"), hub.Topic{Kinds: wire.Stored | wire.Emptied, DB: 1, Key: "ab"})
		prefix := newRecorder(t, h, hub.Topic{Kinds: wire.Published, Key: "ab", Prefix: true})
		keys := newRecorder(t, h, hub.Topic{Kinds: wire.RecordKinds, DB: hub.AnyDB, Prefix: true})
		for _, name := range []string{"a", "ab", "abc"} {
			s.publish(t, name, "")
		}
		s.write(t, wire.DoStore, 0, internalkey.Prefix+"x")
		s.write(t, wire.DoStore, 2, "ab")
		s.write(t, wire.DoStore, 1, "ab")
		s.write(t, wire.DoErase, 1, "ab")
		s.write(t, wire.DoStore, 1, "c")
		s.write(t, wire.DoEmpty, 1, "")
		exact.want("ab= stored:ab emptied:")
		prefix.want("ab= abc=")
		keys.want("stored:ab stored:ab deleted:ab stored:c emptied:")

		exact.Close()
		prefix.Unsubscribe(prefix.subscribe(channel("x"))...)
		s.publish(t, "x", "")
		s.publish(t, "ab", "")
		exact.want("")
		prefix.want("ab=")
	})
}

// TestSubscriptionBoundary subscribes to random channels at random moments, while requests for events are in flight. A
// subscriber must get each message that is published after Subscribe has returned, and none from before the call.
func TestSubscriptionBoundary(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, rng := newRemote(t), rand.New(rand.NewPCG(1, 1))
		h := newHub(t, s)
		r := newRecorder(t, h, channel("busy"))
		var want []string
		publish := func(name string) {
			s.publish(t, name, "after")
			want = append(want, name+"=after")
		}
		for i := range 400 {
			name := fmt.Sprintf("%x", rng.Uint64())
			if rng.IntN(2) == 0 {
				publish("busy")
			}
			synctest.Sleep(time.Duration(rng.Int64N(int64(4 * latency))))
			if i%50 == 0 {
				s.fail(wire.Disconnected) // Let the hub fall behind.
				synctest.Sleep(time.Second)
				s.fail(nil)
			}
			s.publish(t, name, "before")
			r.subscribe(channel(name))
			publish(name)
			if rng.IntN(2) == 0 {
				publish("busy")
			}
		}
		r.want(strings.Join(want, " "))
	})
}

func TestManySubscriptions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		r, since := newRecorder(t, newHub(t, s)), time.Now()
		synctest.Sleep(latency)
		for i := range 10_000 {
			sub := &hub.Subscription{Topic: channel(fmt.Sprint("task-", i))}
			testutil.OK(t, r.Subscribe(t.Context(), since, []*hub.Subscription{sub}, nil))
		}
		for _, name := range []string{"task-0", "task-", "task-9999", "task-10000"} {
			s.publish(t, name, "")
		}
		r.want("task-0= task-9999=")
		if s.positions.Load() != 1 || s.asks.Load() > 20 {
			t.Errorf("%d requests for the position and %d for events", s.positions.Load(), s.asks.Load())
		}
	})
}

// TestNewSubscriptionsDoNotStarveDelivery widens the filter faster than the store responds.
func TestNewSubscriptionsDoNotStarveDelivery(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, rng, since := newRemote(t), rand.New(rand.NewPCG(1, 1)), time.Now().Add(-time.Second)
		r := newRecorder(t, newHub(t, s), channel("old"))
		s.publish(t, "old", "")
		for range 100 {
			sub := &hub.Subscription{Topic: channel(fmt.Sprintf("%x", rng.Uint64()))}
			testutil.OK(t, r.Subscribe(t.Context(), since, []*hub.Subscription{sub}, nil))
			synctest.Sleep(latency / 2)
		}
		if got := r.take(); got != "old=" {
			t.Errorf("got %q while subscriptions kept coming", got)
		}
	})
}

func TestFailuresAndGaps(t *testing.T) {
	for _, c := range []struct {
		name          string
		err           error
		lasts         time.Duration
		during, after string
	}{
		{"outage", wire.Disconnected, 20 * time.Second, "", "c=1 c=2"},
		{"store without a feed", wire.UnknownRequest, time.Second, "gap", "gap c=2"},
		{"missed", store.ErrMissed, 0, "", "gap c=2"},
	} {
		testutil.RunBubble(t, c.name, func(t *testing.T) {
			s := newRemote(t)
			r := newRecorder(t, newHub(t, s), channel("c"))
			s.fail(c.err)
			s.publish(t, "c", "1")
			synctest.Sleep(c.lasts + 5*latency/2)
			if got, n := r.take(), r.failures.Load(); got != c.during || (n > 0) != (c.lasts > 0) {
				t.Errorf("got %q and %d failures, want %q", got, n, c.during)
			}
			s.fail(nil)
			synctest.Sleep(2 * time.Second)
			s.publish(t, "c", "2")
			r.want(c.after)
		})
	}
}

func TestSubscribeFails(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		r := newRecorder(t, newHub(t, s))
		s.fail(wire.UnknownRequest)
		subs := []*hub.Subscription{{Topic: channel("c")}}
		err := r.Subscribe(t.Context(), time.Now(), subs, func() { t.Error("the subscription was confirmed") })
		if !errors.Is(err, wire.UnknownRequest) {
			t.Errorf("got the error %v", err)
		}
		s.fail(nil)
		s.publish(t, "c", "")
		r.want("")
	})
}

// TestIdleHubStops checks that the filter lingers, that the hub then stops, and that it can start again.
func TestIdleHubStops(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		r := newRecorder(t, newHub(t, s))
		for range 100 {
			r.Unsubscribe(r.subscribe(channel("c"))...)
		}
		if n := s.asks.Load(); n != 1 {
			t.Errorf("%d requests for events, want 1", n)
		}
		synctest.Sleep(11 * time.Second)
		before := s.asks.Load()
		if synctest.Sleep(2 * time.Minute); s.asks.Load() != before {
			t.Error("the hub still asks for events")
		}
		r.subscribe(channel("c"))
		s.publish(t, "c", "")
		r.want("c=")
	})
}

// TestSync checks that Sync waits for earlier events, but not for the end of a long poll.
func TestSync(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		h := newHub(t, s)
		r := newRecorder(t, h, channel("c"))
		s.fail(wire.Disconnected)
		s.publish(t, "c", "")
		synctest.Sleep(10 * latency)
		s.fail(nil)
		if testutil.OK(t, h.Sync(t.Context(), time.Now())); r.take() != "c=" {
			t.Error("Sync returned before the message was delivered")
		}
		s.publish(t, "other", "")
		began := time.Now()
		if testutil.OK(t, h.Sync(t.Context(), began)); time.Since(began) > 10*latency {
			t.Errorf("Sync took %v on the fake clock", time.Since(began))
		}
	})
}

func TestAwaitSubscriptions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		h := newHub(t, s)
		r := newRecorder(t, h)
		go r.subscribe(channel("c"))
		synctest.Wait()
		h.AwaitSubscriptions(time.Now(), "")
		s.publish(t, "c", "")
		r.want("c=")
	})
}
