// Package remote implements the methods of [store.Keyspace] by sending requests to a server. Packages wire/client and
// proxy use it.
package remote

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Keyspace is a function that sends one request to a server. Its methods use it to implement the multi-key operations
// that [store.Keyspace] adds to [store.Records].
//
// message is the request payload, preceded by [wire.OnceOverhead] spare bytes that the function may overwrite. If the
// server responds with status OK, the function returns the rest of the response. Any other status is returned as the
// error.
type Keyspace func(ctx context.Context, op wire.Op, message []byte) (answer []byte, err error)

// Read implements [store.Keyspace].
func (k Keyspace) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if len(names) > wire.MaxParts {
		return nil, wire.DataRange
	}
	size := 1
	for i := range names {
		if names[i].DB >= wire.Databases || len(names[i].Key) == 0 || len(names[i].Key) > wire.MaxKey {
			return nil, wire.IDRange
		}
		size += 2 + len(names[i].Key)
	}
	if len(names) == 0 {
		return nil, nil
	}
	message := append(newMessage(size), byte(how))
	for i := range names {
		message = wire.AppendName(message, names[i].DB, names[i].Key)
	}
	b, err := k(ctx, wire.OpRead, message)
	if err != nil {
		return nil, err
	}
	records := make([]wire.Record, len(names))
	for i := range records {
		if records[i], b, err = wire.ParseRead(b); err != nil {
			return nil, wire.Disconnected
		}
	}
	return records, nil
}

// Commit implements [store.Keyspace].
func (k Keyspace) Commit(ctx context.Context, parts []wire.Part) (version uint64, err error) {
	size := 0
	for i := range parts {
		if err := parts[i].Check(); err != nil {
			return 0, err
		}
		size += wire.StateOverhead + len(parts[i].Value)
	}
	message := newMessage(size)
	for i := range parts {
		message = wire.AppendPart(message, &parts[i])
	}
	if len(parts) == 0 || len(parts) > wire.MaxParts || len(message)-wire.OnceOverhead > wire.MaxLaterPayload {
		return 0, wire.DataRange
	}
	b, err := k(ctx, wire.OpChange, message)
	switch {
	case err == wire.Full:
		return 0, store.ErrFull
	case err != nil:
		return 0, err
	case len(b) != 8:
		return 0, wire.Disconnected
	}
	return binary.BigEndian.Uint64(b), nil
}

// Scan implements [store.Keyspace].
func (k Keyspace) Scan(ctx context.Context, db uint8, cursor uint64, count int, prefix []byte) (found []store.Found,
	next uint64, err error) {
	if db >= wire.Databases || len(prefix) > wire.MaxKey {
		return nil, 0, wire.IDRange
	}
	maxKeys := uint32(min(max(count, 0), math.MaxInt32))
	b, err := k(ctx, wire.OpScan, wire.AppendScan(newMessage(16+len(prefix)), db, cursor, maxKeys, prefix))
	if err != nil {
		return nil, 0, err
	}
	if len(b) < 8 {
		return nil, 0, wire.Disconnected
	}
	for next, b = binary.BigEndian.Uint64(b), b[8:]; len(b) > 0; {
		t, key, rest, err := wire.ParseName(b)
		if err != nil {
			return nil, 0, wire.Disconnected
		}
		found, b = append(found, store.Found{Key: string(key), Type: wire.Type(t)}), rest
	}
	return found, next, nil
}

// Count implements [store.Keyspace].
func (k Keyspace) Count(ctx context.Context) (all [wire.Databases]store.Count, err error) {
	b, err := k(ctx, wire.OpCount, newMessage(0))
	if err != nil {
		return all, err
	}
	if len(b) != 24*len(all) {
		return all, wire.Disconnected
	}
	for i := range all {
		c := b[24*i:]
		all[i] = store.Count{Records: binary.BigEndian.Uint64(c), Expiring: binary.BigEndian.Uint64(c[8:]),
			Left: time.Duration(min(binary.BigEndian.Uint64(c[16:]), uint64(wire.MaxRecordTimeout/time.Millisecond))) *
				time.Millisecond}
	}
	return all, nil
}

// newMessage returns a buffer for a request with size bytes of payload. The buffer starts with wire.OnceOverhead spare
// bytes, which the sender may overwrite with a header.
func newMessage(size int) []byte { return make([]byte, wire.OnceOverhead, wire.OnceOverhead+size) }
