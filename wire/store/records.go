package store

import (
	"context"
	"errors"

	"github.com/distcache/distcache/wire"
)

// Records is a [Store] that keeps shared state beside the sessions: records, which can be replaced, compared and
// touched. Sessions and records are different namespaces; a limit counts both. What [Store] says of callers, contexts,
// errors and the ownership of slices holds here too.
//
// What else a program may want (increment, append, a new timeout) is [Update].
type Records interface {
	Store
	// Load returns a record, or NotOK. Without value, the record comes without its value.
	Load(ctx context.Context, key []byte, value bool) (wire.Record, error)
	// Put stores a record, in place of the one with that key, and returns its version. If the condition does not hold
	// it changes nothing and returns MatchingSession, NotOK or OtherVersion: see [wire.Condition]. If there is no room,
	// it returns [ErrFull]. The caller has checked the arguments with [wire.CheckStore].
	Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (version uint64, err error)
	// Erase deletes a record, or returns NotOK, or OtherVersion if the condition does not hold.
	Erase(ctx context.Context, key []byte, c wire.Condition) error
	// Clear deletes all records, and no sessions. It keeps ticket keys: see [OwnPrefix].
	Clear(ctx context.Context) error
}

// ErrFull says that a record was not stored, since there is no room for it. distcache's own protocol has no status for
// that: there it is Disconnected, which errors.Is and errors.As find in it.
var ErrFull error = fullError{}

type fullError struct{}

func (fullError) Error() string { return "no room for another record" }

func (fullError) Unwrap() error { return wire.Disconnected }

// The operations of [Records].
const (
	Load Op = iota + Have + 1
	Put
	Erase
	Clear
)

// A Change makes a new record of an old one, nil if there is none. It may use the old one's value but not write to it.
// If it returns nil, the record is deleted. If it returns an error, nothing changes.
type Change func(old *wire.Record) (*wire.Record, error)

// Update replaces a record by what change makes of it. A record whose Timeout change leaves as it is keeps its expiry.
// Nobody else's change gets lost: if there was one meanwhile, change is called again with the newer record. The version
// is that of the new record, 0 if there is none.
//
// Unless change has returned it, an error may leave open whether the record was replaced: Disconnected does, and with a
// client ErrLost and ErrTimeout do too. Whoever then calls Update again may count something twice.
func Update(ctx context.Context, s Records, key []byte, change Change) (version uint64, err error) {
	for {
		var old *wire.Record
		c := wire.Condition{If: wire.IfAbsent}
		r, err := s.Load(ctx, key, true)
		switch {
		case err == nil:
			old, c = &r, wire.Condition{If: wire.IfVersion, Version: r.Version}
		case !errors.Is(err, wire.NotOK):
			return 0, err
		}
		next, err := change(old)
		switch {
		case err != nil:
			return 0, err
		case next != nil:
			r := *next
			r.KeepExpiry = old != nil && r.Timeout == old.Timeout
			version, err = s.Put(ctx, key, r, c)
		case old == nil:
			return 0, nil
		default:
			version, err = 0, s.Erase(ctx, key, c)
		}
		if !errors.Is(err, wire.OtherVersion) && !errors.Is(err, wire.MatchingSession) && !errors.Is(err, wire.NotOK) {
			return version, err
		}
		if ctx.Err() != nil {
			return 0, wire.Disconnected
		}
	}
}
