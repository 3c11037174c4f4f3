package store

import (
	"context"
	"time"

	"github.com/distcache/distcache/wire"
)

// A Func is an adapter that turns a function into a store, like http.HandlerFunc. It implements [Records]: every method
// builds a [Request] and calls the function. Use it to wrap a store for sessions or for memcached clients.
//
// A Func is not a [Keyspace], even if the store that it wraps is. A Redis server on a Func therefore has no collections
// and no multi-key transactions. To keep them, wrap the store in a struct that embeds the interfaces [Wide] and [Feed],
// as the example WrapStore of package resp does.
type Func func(context.Context, *Request) Result

var _ Records = Func(nil)

// Add implements [Store].
func (f Func) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	return f(ctx, &Request{Op: Add, ID: id, Data: data, Timeout: timeout}).Err
}

// Get implements [Store].
func (f Func) Get(ctx context.Context, id []byte) ([]byte, error) {
	r := f(ctx, &Request{Op: Get, ID: id})
	return r.Data, r.Err
}

// Remove implements [Store].
func (f Func) Remove(ctx context.Context, id []byte) error {
	return f(ctx, &Request{Op: Remove, ID: id}).Err
}

// Have implements [Store].
func (f Func) Have(ctx context.Context, id []byte) error {
	return f(ctx, &Request{Op: Have, ID: id}).Err
}

// Load implements [Records].
func (f Func) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	r := f(ctx, &Request{Op: Load, ID: key, Brief: !value})
	return wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout, Version: r.Version}, r.Err
}

// Put implements [Records].
func (f Func) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (version uint64, err error) {
	result := f(ctx, PutRequest(key, &r, c))
	return result.Version, result.Err
}

// Erase implements [Records].
func (f Func) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	return f(ctx, &Request{Op: Erase, ID: key, If: c}).Err
}

// Clear implements [Records].
func (f Func) Clear(ctx context.Context) error { return f(ctx, &Request{Op: Clear}).Err }
