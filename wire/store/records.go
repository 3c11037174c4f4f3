package store

import (
	"context"
	"errors"

	"github.com/distcache/distcache/wire"
)

// Records is a [Store] that also holds records: versioned key-value entries that can be replaced and support
// conditional writes. Sessions and records are in separate namespaces, but share the store's capacity limit. The rules
// of [Store] for concurrency, contexts, errors and slice ownership apply to these methods too.
//
// Use [Update] for read-modify-write operations such as incrementing, appending or changing a TTL.
type Records interface {
	Store
	// Load returns the record with the given key, or NotOK if there is none. If value is false, Load returns only the
	// record's metadata.
	Load(ctx context.Context, key []byte, value bool) (wire.Record, error)
	// Put stores r under key, replacing any existing record, and returns the new version. If the condition c does not
	// hold, Put changes nothing and returns MatchingSession, NotOK or OtherVersion; see [wire.Condition]. If the store
	// is full, Put returns [ErrFull]. The caller must have validated the arguments with [wire.CheckStore].
	Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (version uint64, err error)
	// Erase deletes the record with the given key. It returns NotOK if there is no such record, and OtherVersion if the
	// version in c does not match.
	Erase(ctx context.Context, key []byte, c wire.Condition) error
	// Clear deletes all records in database 0. It keeps sessions and TLS ticket keys; see [OwnPrefix].
	Clear(ctx context.Context) error
}

// ErrFull means that a record was not stored because the store is out of capacity. It wraps [wire.Disconnected], which
// is the status that a STORE request receives in this case.
var ErrFull error = fullError{}

type fullError struct{}

func (fullError) Error() string { return "store is full: record not stored" }

func (fullError) Unwrap() error { return wire.Disconnected }

// The operations of [Records].
const (
	Load Op = iota + Have + 1
	Put
	Erase
	Clear
)

// A Change computes a record's new state for [Update]. old is nil if the record does not exist. The function may reuse
// old.Value but must not modify it. It returns the record to store, nil to delete the record, or an error to leave the
// record unchanged.
type Change func(old *wire.Record) (*wire.Record, error)

// Update atomically replaces the record under key with the result of change, using a compare-and-swap loop. If another
// writer modifies the record first, Update calls change again with the newer record. If change leaves Timeout
// unchanged, the record keeps its exact expiry time. Update returns the new version, or 0 if no record exists
// afterwards.
//
// After Disconnected, or the client package's ErrLost or ErrTimeout, it is unknown whether the record was replaced.
// Calling Update again may then apply the change twice.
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
