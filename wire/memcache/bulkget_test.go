package memcache_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// A pageCache is a server with one client, whose remote store holds the keys k0, k1 and so on.
type pageCache struct {
	store  *fronttest.Remote
	server *memcache.Server
	memory *budget.Budget
	client fronttest.Client
	get    string   // a get of all keys
	values []string // the response for each key, without END
}

// newPageCache returns a pageCache with the given number of values in database db. Each has size bytes.
func newPageCache(t *testing.T, db uint8, keys, size int) *pageCache {
	p := &pageCache{store: fronttest.NewRemote(t), memory: budget.New(40 << 20), get: "get"}
	for i := range keys {
		key, value := fmt.Sprint("k", i), fmt.Sprintf("%-*d", size, i)
		part := wire.Part{Do: wire.DoStore, DB: db, Key: []byte(key), Record: wire.Record{Value: []byte(value)}}
		_, err := p.store.Keyspace.Commit(t.Context(), []wire.Part{part})
		testutil.OK(t, err)
		p.get += " " + key
		p.values = append(p.values, fmt.Sprintf("VALUE %s 0 %d\r\n%s\r\n", key, size, value))
	}
	p.get += "\r\n"
	var err error
	p.server, err = memcache.New(memcache.Config{Store: p.store})
	testutil.OK(t, err)
	serve.Of(p.server).SetBudget(p.memory)
	p.client = fronttest.Host(t, fronttest.InDatabase(p.server, db))()
	return p
}

// wantAll expects the complete response to p.get.
func (p *pageCache) wantAll() { p.client.Want(strings.Join(p.values, "") + "END\r\n") }

// gets returns how many keys the server's statistics count with the given status.
func (p *pageCache) gets(want wire.Status) (total uint64) {
	stats := p.server.Stats()
	stats.Each(func(c string, status wire.Status, n uint64) {
		if c == "get" && status == want {
			total += n
		}
	})
	return total
}

// TestBulkGetRequests checks how many requests a get of many keys takes, in the server and to the store.
func TestBulkGetRequests(t *testing.T) {
	for _, c := range []struct{ keys, size, requests int }{
		{keys: 100, size: 200, requests: 1},
		{keys: 600, size: 200, requests: 3},
		{keys: 25, size: 100_000, requests: 3},
	} {
		runInEachDatabase(t, fmt.Sprint(c.keys, " keys"), func(t *testing.T, db uint8) {
			p := newPageCache(t, db, c.keys, c.size)
			p.store.Before = func(bool) error {
				if n := p.server.Stats().InFlight; n != 1 {
					t.Errorf("the server has %d requests in flight, want 1", n)
				}
				return nil
			}
			p.client.Send(strings.Replace(p.get, " ", "  missing  ", 1))
			p.wantAll()
			if n := p.store.Requests.Load(); n != int64(c.requests) {
				t.Errorf("got %d store requests, want %d", n, c.requests)
			}
			if hits, misses := p.gets(wire.OK), p.gets(wire.NotOK); hits != uint64(c.keys) || misses != 1 {
				t.Errorf("got %d hits and %d misses, want %d and 1", hits, misses, c.keys)
			}
		})
	}
}

// TestGetSharesAReadWithEarlierCommands checks that the keys of a get join the group of an unfinished command.
func TestGetSharesAReadWithEarlierCommands(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		p := newPageCache(t, db, 10, 10)
		p.client.Send("get missing\r\n" + p.get)
		p.client.Want("END\r\n")
		p.wantAll()
		if n := p.store.Requests.Load(); n != 1 {
			t.Errorf("got %d store requests, want 1", n)
		}
	})
}

// TestRepeatedKeyIsReadOnce checks that a get does not fetch a value once for each mention of its key.
func TestRepeatedKeyIsReadOnce(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		const size = 1000
		p := newPageCache(t, db, 1, size)
		meter := fronttest.MeterReads(p.store)
		p.client.Send("get" + strings.Repeat(" k0", 10) + "\r\n")
		p.client.Want(strings.Repeat(p.values[0], 10) + "END\r\n")
		if n := meter.Bytes.Load(); n != size {
			t.Errorf("read %d bytes from the store, want %d", n, size)
		}
	})
}

// TestBulkGetMatchesSingleKeys checks that gets of random keys have the same responses as with one request per key.
// The values have mixed sizes and types, so the store omits values at varying positions.
func TestBulkGetMatchesSingleKeys(t *testing.T) {
	records := []wire.Record{{}, {Value: []byte("small"), Flags: 7}, {Value: make([]byte, 300_000)},
		{Value: make([]byte, wire.MaxValue)}, {Value: make([]byte, store.MaxRead+1)},
		{Value: make([]byte, 400_000), Type: wire.TypeList}}
	for seed := range uint64(testutil.Times(3, 100)) {
		runInEachDatabase(t, fmt.Sprint("seed ", seed), func(t *testing.T, db uint8) {
			remote, rng := fronttest.NewRemote(t), rand.New(rand.NewPCG(seed, 0))
			for i, r := range slices.Repeat(records, 2) {
				part := wire.Part{Do: wire.DoStore, DB: db, Key: fmt.Append(nil, i), Record: r}
				_, err := remote.Keyspace.Commit(t.Context(), []wire.Part{part})
				testutil.OK(t, err)
			}
			line := "gets 5 0 1" // The list, the empty value and the small value fit into the first response.
			others := []int{2, 3, 4, 6, 7, 8, 9, 10, 11, 12}
			for _, i := range rng.Perm(len(others)) {
				line += fmt.Sprint(" ", others[i])
			}
			run := func(s store.Records) string {
				c := connect(t, s, db)
				c.Send(line + "\r\nquit\r\n")
				return c.Rest()
			}
			if got, want := run(remote), run(remote.Keyspace); got != want {
				t.Errorf("%s: got a response of %d bytes, which differs from the %d bytes for single keys", line,
					len(got), len(want))
			}
		})
	}
}

// TestGatOfSeveralKeysWrites checks that a gat is not taken for a plain read.
func TestGatOfSeveralKeysWrites(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		p := newPageCache(t, db, 2, 10)
		p.client.Send("gat 600 k0 k1\r\nmg k1 t\r\n")
		p.wantAll()
		p.client.Want("HD t600\r\n")
	})
}

// TestBulkGetWithoutMemory checks that a get of small values neither waits nor fails while other requests hold all
// memory, and that it keeps no memory.
func TestBulkGetWithoutMemory(t *testing.T) {
	for _, free := range []int{0, 150_000, 1 << 20} {
		runInEachDatabase(t, fmt.Sprint(free, " bytes are free"), func(t *testing.T, db uint8) {
			p := newPageCache(t, db, 20, 10_000)
			work := p.memory.Work
			testutil.OK(t, work.Take(t.Context(), work.Limit()-free))
			p.client.Send(p.get)
			synctest.Wait()
			for range 2 * len(p.values) { // Each store request takes a millisecond of the fake clock.
				synctest.Sleep(time.Millisecond)
				if work.Waiting() > 0 {
					t.Fatal("the get waits for memory")
				}
			}
			p.wantAll()
			synctest.Wait()
			if got := work.Limit() - work.Used(); got != free {
				t.Errorf("%d bytes of the budget are free afterwards, want %d", got, free)
			}
			if isBulk, fits := p.store.Requests.Load() == 1, free >= 2*20*10_000; isBulk != fits {
				t.Errorf("got %d store requests with %d free bytes", p.store.Requests.Load(), free)
			}
		})
	}
}

// TestRefusedBulkGet checks that the keys of a refused request are read individually.
func TestRefusedBulkGet(t *testing.T) {
	for _, refusal := range []error{wire.Denied, budget.ErrBusy} {
		runInEachDatabase(t, refusal.Error(), func(t *testing.T, db uint8) {
			p := newPageCache(t, db, 300, 10)
			p.store.Before = func(bool) error {
				if p.store.Requests.Load() == 2 {
					return refusal
				}
				return nil
			}
			p.client.Send(p.get)
			p.wantAll()
			if hits := p.gets(wire.OK); hits != 300 {
				t.Errorf("got %d hits, want 300", hits)
			}
		})
	}
}

// TestFailedBulkGet checks that a get ends with an error, and reads no further keys, if the store does not respond.
// After values, the connection must close without executing the next request.
func TestFailedBulkGet(t *testing.T) {
	const failure, keysPerRequest = "SERVER_ERROR temporary failure\r\n", 256
	for name, fail := range map[string]func() error{
		"outage":  func() error { return wire.Disconnected },
		"timeout": func() error { time.Sleep(20 * time.Second); return context.DeadlineExceeded },
	} {
		for succeeding := range 2 {
			runInEachDatabase(t, fmt.Sprint(name, " after ", succeeding), func(t *testing.T, db uint8) {
				p := newPageCache(t, db, 3*keysPerRequest, 10)
				p.store.Before = func(bool) error {
					if p.store.Requests.Load() > int64(succeeding) {
						return fail()
					}
					return nil
				}
				p.client.Send(p.get + "mn\r\nquit\r\n")
				p.client.Want(strings.Join(p.values[:succeeding*keysPerRequest], "") + failure)
				if got, want := p.client.Rest(), []string{"MN\r\n", ""}[succeeding]; got != want {
					t.Errorf("got %q after the error, want %q", got, want)
				}
				if n := p.store.Requests.Load(); n != int64(succeeding)+1 {
					t.Errorf("got %d store requests, want %d", n, succeeding+1)
				}
				if n := p.gets(wire.Disconnected); n != keysPerRequest {
					t.Errorf("got %d failed keys, want %d", n, keysPerRequest)
				}
			})
		}
	}
}
