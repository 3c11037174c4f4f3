package tickets

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// What a follower does while it has no set.
const (
	localRotation          = 8 * time.Hour // for random keys of its own
	localTicketLifetime    = 24 * time.Hour
	missingSetPollInterval = 15 * time.Second // how often it looks whether there is a set by now
	minPollRetryDelay      = time.Second      // until it asks the store again that does not answer, at first
)

const storeTimeout = 5 * time.Second // for one answer of the store

// A Follower knows a set as it is in the cluster, and makes its next key when that is due. Make one with [Follow]. One
// goroutine uses it.
type Follower struct {
	name          string
	log           *slog.Logger
	set           *Set   // the shared one; nil: there is none, or it is not known
	version       uint64 // of its record
	local         *Set   // random keys, as long as there is no shared set
	known         bool   // the store has answered
	lastErr       error  // with the store
	nextPoll      time.Time
	retryDelay    time.Duration // after a failure
	missingLogged bool          // the log says that there is no set
}

// Follow makes a Follower of the set with that name.
func Follow(name string, log *slog.Logger) *Follower { return &Follower{name: name, log: log} }

// Ring gives the keys of a time, and when they change next. They are shared, unless there is no set or its time is
// over: then those that encrypt are random ones, which only this Follower has.
func (f *Follower) Ring(now time.Time) (r Ring, shared bool, next time.Time) {
	if f.set == nil {
		r = f.localRing(now)
		return r, false, f.local.NextChange(now)
	}
	next = f.set.NextChange(now)
	if r, shared = f.set.At(now); !shared {
		r = f.localRing(now)
		r.Old = append(r.Old, f.set.decrypting(len(f.set.Keys), now)...)
		next = earlier(next, f.local.NextChange(now))
	}
	return r, shared, next
}

// random gives the ring of keys that only this machine has.
func (f *Follower) localRing(now time.Time) Ring {
	if f.local == nil {
		f.local = NewSet(localRotation, localTicketLifetime, now)
	}
	f.local = f.local.Rotate(now)
	r, _ := f.local.At(now)
	return r
}

// Look asks the store for the set, and rotates its keys, if either is due. It returns when it should be called next.
func (f *Follower) Poll(ctx context.Context, s store.Records, now time.Time) (next time.Time) {
	if now.Before(f.nextPoll) {
		return f.nextPoll
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	set, version, err := f.read(ctx, s, now)
	if err == nil && set != nil && set.Rotate(now) != set {
		set, err = Change(ctx, s, f.name, func(old *Set, _ bool) (*Set, error) {
			if old == nil {
				return nil, ErrNoSet
			}
			return old.Rotate(now), nil
		})
		version = 0 // it is read again
	}
	if errors.Is(err, ErrNoSet) {
		set, version, err = nil, 0, nil
	}
	if err != nil {
		if f.lastErr == nil {
			f.log.Warn("the keys of session tickets can't be looked after: the servers keep those that they have, as "+
				"long as their time is not over", "set", f.name, "error", explainStoreError(err))
		}
		f.lastErr = err
		f.retryDelay = min(max(2*f.retryDelay, minPollRetryDelay), f.pollInterval())
		f.nextPoll = now.Add(f.retryDelay)
		return f.nextPoll
	}
	if f.lastErr != nil {
		f.log.Info("the keys of session tickets are looked after again", "set", f.name)
	}
	if lacked := set == nil; lacked != f.missingLogged && lacked {
		f.log.Warn("there is no such set of ticket keys: the servers get random ones, and resume only their own "+
			"tickets; \"dc_admin tickets create\" makes a set", "set", f.name)
	}
	f.missingLogged, f.known, f.lastErr, f.retryDelay = set == nil, true, nil, 0
	f.set, f.version = set, version
	look := f.pollInterval()
	f.nextPoll = now.Add(look - rand.N(look/10+1)) // so that a thousand agents don't ask together
	return f.nextPoll
}

// look is how often the store is asked.
func (f *Follower) pollInterval() time.Duration {
	if f.set == nil {
		return missingSetPollInterval
	}
	return f.set.PollInterval()
}

// read asks for the set, which is sent only if it has changed. A set that has gone without having been deleted is
// created again with new keys: the keys that this Follower knows may have been dropped after a leak.
func (f *Follower) read(ctx context.Context, s store.Records, now time.Time) (*Set, uint64, error) {
	if f.set != nil && f.version != 0 {
		r, err := s.Load(ctx, setKey(f.name), false)
		if err == nil && r.Version == f.version {
			return f.set, f.version, nil
		}
	}
	set, version, err := Load(ctx, s, f.name)
	if errors.Is(err, ErrNoSet) && f.set != nil {
		had := f.set
		set, err = Change(ctx, s, f.name, func(old *Set, deleted bool) (*Set, error) {
			switch {
			case deleted:
				return nil, ErrNoSet
			case old != nil:
				return old, nil
			}
			return had.Renew(now), nil
		})
		version = 0
	}
	return set, version, err
}

// reason is an error of the store for people.
func explainStoreError(err error) error {
	if errors.Is(err, wire.Disconnected) {
		return errors.New("no server answers")
	}
	if errors.Is(err, wire.IDRange) {
		return errors.New("the proxy runs with -private-tickets: connect to a node, or to a proxy without that flag")
	}
	return err
}
