package fronttest

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Remote is a store that simulates network latency: each read or write of records takes one millisecond. It is for
// tests in a [testutil.Bubble].
type Remote struct {
	store.Keyspace              // the underlying store; calls through this field have no latency
	Requests       atomic.Int64 // the number of requests so far

	// Before, if not nil, is called before each request. Its argument is true for a write. If Before returns an error,
	// the request fails with that error.
	Before func(write bool) error
}

// NewRemote returns an empty Remote.
func NewRemote(t *testing.T) *Remote {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	return &Remote{Keyspace: m}
}

func (r *Remote) roundTrip(write bool) error {
	r.Requests.Add(1)
	time.Sleep(time.Millisecond)
	if r.Before != nil {
		return r.Before(write)
	}
	return nil
}

// Start implements [store.AsyncStore].
func (r *Remote) Start(request *store.Request, deadline time.Time, done store.Completion) {
	callBack(r, request, deadline, done)
}

// Load implements [store.Records].
func (r *Remote) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	if err := r.roundTrip(false); err != nil {
		return wire.Record{}, err
	}
	return r.Keyspace.Load(ctx, key, value)
}

// Put implements [store.Records].
func (r *Remote) Put(ctx context.Context, key []byte, record wire.Record, c wire.Condition) (uint64, error) {
	if err := r.roundTrip(true); err != nil {
		return 0, err
	}
	return r.Keyspace.Put(ctx, key, record, c)
}

// Erase implements [store.Records].
func (r *Remote) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	if err := r.roundTrip(true); err != nil {
		return err
	}
	return r.Keyspace.Erase(ctx, key, c)
}

// Read implements [store.Keyspace].
func (r *Remote) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if err := r.roundTrip(false); err != nil {
		return nil, err
	}
	return r.Keyspace.Read(ctx, names, how)
}

// Commit implements [store.Keyspace].
func (r *Remote) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if err := r.roundTrip(true); err != nil {
		return 0, err
	}
	return r.Keyspace.Commit(ctx, parts)
}

// A Server is a Redis or memcached protocol server under test.
type Server interface {
	Serve(net.Listener) error
	Close() error
}

// Host runs s on the network of a [testutil.Bubble] until the test ends, and returns a function that connects to it.
func Host(t *testing.T, s Server) (dial func() Client) {
	t.Helper()
	l, err := testutil.NetworkOf(t).Listen("127.0.0.1:0")
	testutil.OK(t, err)
	testutil.Serve(t, l, s)
	return func() Client {
		nc, err := testutil.NetworkOf(t).Dial(t.Context(), l.Addr().String())
		testutil.OK(t, err)
		nc.SetDeadline(time.Now().Add(testutil.Timeout))
		t.Cleanup(func() { nc.Close() })
		return Client{t, nc}
	}
}
