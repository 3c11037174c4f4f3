package raftstore

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/core/clientsession"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

func TestClientSessionRequestIDs(t *testing.T) {
	o := newClientSession()
	if o.ID == newClientSession().ID {
		t.Error("two processes have one origin")
	}
	o.End(o.Begin())
	o.Begin()
	if id, want := identityIn(o, o.Begin()), (entry.Identity{Origin: o.ID, Counter: 3, Low: 2}); id != want {
		t.Errorf("%+v, want %+v", id, want)
	}
}

// Those who write at once share an attempt to open an origin. One that fails is not made again, but another one.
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
			synctest.Wait() // all wait for the first
			return func() *clientsession.Session {
				wg.Wait()
				o := <-got
				for range cap(got) - 1 {
					if other := <-got; other != o {
						t.Error("two sessions are in use")
					}
				}
				return o
			}
		}
		all := get(errRetry)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := p.get(ctx, open); err != context.Canceled {
			t.Errorf("who can't wait: %v", err)
		}
		let <- errOutcomeUnknown
		all()
		all = get(nil)
		let <- nil
		o := all()
		if len(tried) != 2 || tried[0].ID == tried[1].ID || o != tried[1] {
			t.Errorf("%d attempts", len(tried))
		}
		p.markExpired(tried[0]) // that is another
		if again, err := p.get(t.Context(), open); again != o || err != nil {
			t.Errorf("it is not kept: %v", err)
		}
		p.markExpired(o)
		all = get(nil)
		let <- nil
		if all() == o || len(tried) != 3 {
			t.Errorf("one that has expired is still in use, after %d attempts", len(tried))
		}
	})
}
