package proxy_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A replica is one of several servers of the same store. It can forget its events, as a node does when it restarts.
type replica struct {
	*store.Memory
	forgetful atomic.Bool
	unready   atomic.Bool  // whether health checks fail
	watches   atomic.Int32 // number of calls of Events
}

func (r *replica) Events(ctx context.Context, after wire.Position, of []wire.Filter) ([]wire.Event, wire.Position,
	error) {
	if r.watches.Add(1); r.forgetful.Load() {
		return nil, after, store.ErrMissed
	}
	return r.Memory.Events(ctx, after, of)
}

func (r *replica) Have(ctx context.Context, id []byte) error {
	if r.unready.Load() {
		return wire.Disconnected
	}
	return r.Memory.Have(ctx, id)
}

// startReplicas returns a proxy with the given timeout, and its three servers. It must run in a synctest bubble.
func startReplicas(t *testing.T, timeout time.Duration) (*proxy.Proxy, []*replica) {
	m, cfg := store.NewMemory(0), proxy.Config{Timeout: timeout}
	t.Cleanup(func() { m.Close() })
	replicas := []*replica{{Memory: m}, {Memory: m}, {Memory: m}}
	for i, r := range replicas {
		cfg.Servers = append(cfg.Servers, proxy.Server{Name: fmt.Sprint(i), Dial: listen(t, r)})
	}
	p, err := proxy.New(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { p.Close() })
	synctest.Sleep(timeout) // let the proxy settle on its first server
	return p, replicas
}

// TestMissedOnlyIfNoServerHasTheEvents checks that the proxy asks each server once before it reports a gap.
func TestMissedOnlyIfNoServerHasTheEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, replicas := startReplicas(t, proxy.DefaultTimeout)
		start, all := storetest.Now(t, p), []wire.Filter{storetest.AllEvents}
		testutil.OK(t, store.Publish(t.Context(), p, "c", nil))
		for _, r := range replicas {
			storetest.WantEvents(t, p, start, all, "published 0 c")
			r.forgetful.Store(true)
		}
		before := replicas[0].watches.Load()
		_, _, err := p.Events(t.Context(), start, all)
		if err != store.ErrMissed || replicas[0].watches.Load() != before+1 {
			t.Errorf("got %v after %d requests to the first server", err, replicas[0].watches.Load()-before)
		}
		p.Close()
		if _, _, err := p.Events(t.Context(), start, all); !errors.Is(err, store.ErrFeedClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// TestNoGapDuringBriefOutage checks that the proxy postpones a gap while a server that may have the events has only
// just stopped serving, as in an election, but not for longer.
func TestNoGapDuringBriefOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, replicas := startReplicas(t, proxy.DefaultTimeout)
		start := storetest.Now(t, p)
		replicas[0].forgetful.Store(true)
		replicas[1].forgetful.Store(true)
		replicas[2].unready.Store(true)
		for _, want := range []error{wire.Disconnected, store.ErrMissed} {
			synctest.Sleep(proxy.DefaultTimeout * 5 / 6) // The proxy notices the outage within a third of the timeout.
			if _, _, err := p.Events(t.Context(), start, nil); err != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

// TestNoGapAtEndOfOutage checks the end of a long outage, when the first server to recover lacks some events. The proxy
// must wait for the other servers before it reports that the events were missed.
func TestNoGapAtEndOfOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, replicas := startReplicas(t, proxy.DefaultTimeout)
		start := storetest.Now(t, p)
		for _, r := range replicas {
			r.unready.Store(true)
		}
		synctest.Sleep(5 * proxy.DefaultTimeout)
		replicas[0].forgetful.Store(true)
		replicas[0].unready.Store(false)
		testutil.Eventually(t, "the proxy is ready", func() bool { return p.Ready() == nil })
		if _, _, err := p.Events(t.Context(), start, nil); err != wire.Disconnected {
			t.Errorf("got %v, want %v", err, wire.Disconnected)
		}
	})
}

// TestIdleWatchIsNoFailure checks that a waiting WATCH neither times out nor causes a failover, whatever the timeout.
func TestIdleWatchIsNoFailure(t *testing.T) {
	for _, timeout := range []time.Duration{codec.MaxWatchWait / 4, proxy.DefaultTimeout} {
		synctest.Test(t, func(t *testing.T) {
			p, replicas := startReplicas(t, timeout)
			start := storetest.Now(t, p)
			for range 20 {
				_, _, err := p.Events(t.Context(), start, nil)
				testutil.OK(t, err)
			}
			if n := replicas[0].watches.Load(); n != 21 {
				t.Errorf("with a timeout of %v, the first server got %d of 21 requests", timeout, n)
			}
		})
	}
}
