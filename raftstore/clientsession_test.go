package raftstore

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/routing/clientsession"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

func TestClientSessionRequestIDs(t *testing.T) {
	o := newClientSession()
	if o.ID == newClientSession().ID {
		t.Error("two client sessions have the same ID")
	}
	o.End(o.Begin())
	o.Begin()
	if id, want := identityIn(o, o.Begin()), (entry.Identity{Origin: o.ID, Counter: 3, Low: 2}); id != want {
		t.Errorf("%+v, want %+v", id, want)
	}
}

// TestOpenClientSession checks that concurrent writers share one attempt to open a client session, and that the attempt
// after a failure or an expiry uses a new session ID.
func TestOpenClientSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p clientSessions
		var tried []*clientsession.Session
		let := make(chan error)
		open := func(o *clientsession.Session) error {
			tried = append(tried, o)
			return <-let
		}
		get := func(want error) (first func() *clientsession.Session) {
			var wg sync.WaitGroup
			got := make(chan *clientsession.Session, 5)
			for range cap(got) {
				wg.Go(func() {
					o, err := p.get(t.Context(), open)
					if !errors.Is(err, want) || (o == nil) != (want != nil) {
						t.Errorf("%v, %v; want %v", o, err, want)
					}
					got <- o
				})
			}
			synctest.Wait() // wait until all goroutines are blocked on the first attempt
			return func() *clientsession.Session {
				wg.Wait()
				o := <-got
				for range cap(got) - 1 {
					if other := <-got; other != o {
						t.Error("concurrent writers got different client sessions")
					}
				}
				return o
			}
		}
		all := get(errRetry)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := p.get(ctx, open); err != context.Canceled {
			t.Errorf("get with a canceled context: got %v, want Canceled", err)
		}
		let <- errOutcomeUnknown
		all()
		all = get(nil)
		let <- nil
		o := all()
		if len(tried) != 2 || tried[0].ID == tried[1].ID || o != tried[1] {
			t.Errorf("%d attempts", len(tried))
		}
		p.markExpired(tried[0]) // expiring an old client session must not affect the current one
		if again, err := p.get(t.Context(), open); again != o || err != nil {
			t.Errorf("the current client session was not reused: %v", err)
		}
		p.markExpired(o)
		all = get(nil)
		let <- nil
		if all() == o || len(tried) != 3 {
			t.Errorf("the expired client session is still in use after %d attempts", len(tried))
		}
	})
}
