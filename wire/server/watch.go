package server

import (
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/core/feed"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// filterOverhead estimates the memory, in bytes, that a decoded filter occupies besides its prefix.
const filterOverhead = 64

// A watchRequest is a WATCH request, which waits for events.
type watchRequest struct {
	serve.Call
	reply
	wire.Watch
	sess *session
}

// beginWatch validates the WATCH request with the given payload, and starts executing it.
func (sess *session) beginWatch(payload []byte) error {
	s := sess.s
	if s.feed == nil {
		return wire.UnknownRequest
	}
	w, err := wire.ParseWatch(payload)
	switch {
	case errors.Is(err, wire.ErrCorrupt):
		return wire.Corrupt
	case err != nil:
		return err
	case wire.KindsOf(w.Filters)&wire.SessionKinds != 0 && !s.cfg.WatchSessions:
		return wire.Denied
	}
	r := &watchRequest{reply: sess.current, Watch: w, sess: sess}
	r.Overhead, r.Waits = len(payload)+filterOverhead*len(w.Filters), true
	sess.lastKey++
	sess.conn.Begin(r, sess.lastKey)
	return nil
}

// Do implements [serve.Request].
func (r *watchRequest) Do(ctx context.Context) {
	events, next, err := r.events(ctx)
	result := store.Result{Err: err}
	if err == nil {
		// Reserve the output buffer before encoding. If there is no space, the server executes the request again later.
		size := wire.EventsSize(events)
		if !r.HasRoom(size) {
			return
		}
		result.Data = wire.AppendEvents(make([]byte, 0, size), events, next)
	}
	r.set(result)
	r.Finish()
}

// events asks the store for the requested events, and omits those that the client may not see.
func (r *watchRequest) events(ctx context.Context) ([]wire.Event, wire.Position, error) {
	s, wait := r.s, r.Wait
	// Only half of the connection's requests in flight may wait, so that they never block other requests.
	if int(r.sess.watches.Add(1)) > s.Limits().MaxInFlight/2 {
		wait = 0
	}
	defer r.sess.watches.Add(-1)
	ctx, cancel := context.WithCancel(feed.LimitWait(ctx, wait))
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()

	events, next, err := s.feed.Events(ctx, r.After, r.Filters)
	if s.cfg.PrivateRecords {
		events = slices.DeleteFunc(events, func(e wire.Event) bool { return internalkey.IsReserved(e.Key) })
	}
	return events, next, err
}
