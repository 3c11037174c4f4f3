package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// simJoinedReaders is the number of goroutines that share one client. With three or more, a read can be in flight while
// several others wait to share the next call.
const simJoinedReaders = 4

// joinedReads is the part of the workload "reads" that checks the joined reads of package wire/server. One client
// writes a record through the first proxy. The goroutines of another client read it through the second proxy, whose
// responses are delayed, so that a write is often acknowledged while a read is in flight.
type joinedReads struct {
	s            *sim
	key          []byte
	acknowledged atomic.Uint64 // acknowledged is the version of the newest acknowledged write.
}

// runJoinedReads runs the clients of joinedReads until ctx is done.
func (s *sim) runJoinedReads(ctx context.Context) {
	writer, reader := s.goClient(simProxies[0]), s.goClient(simProxies[1])
	defer writer.Close()
	defer reader.Close()
	w := &joinedReads{s: s, key: []byte("joined reads")}
	var readers sync.WaitGroup
	for i := range uint64(simJoinedReaders) {
		readers.Go(func() { w.read(ctx, reader, rand.New(rand.NewPCG(s.seed, 'j'+i))) })
	}
	w.write(ctx, writer)
	readers.Wait()
}

// goClient returns a client of the distcache protocol for the given machine.
func (s *sim) goClient(machine string) *client.Client {
	dial := s.fabric.port("clients").dialer(machine + simOwnPort)
	return orPanic(client.New(machine, client.WithDialer(dial), client.WithTimeout(2*s.slowdown*simRequestTimeout)))
}

func (w *joinedReads) write(ctx context.Context, c *client.Client) {
	for ctx.Err() == nil {
		version, err := c.Put(ctx, w.key, wire.Record{}, wire.Condition{})
		if err == nil {
			w.acknowledged.Store(version)
		}
		time.Sleep(w.s.slowdown * simRedisPause)
	}
}

// read checks that each read sees the writes that were acknowledged before it began. Versions only grow, so a write
// with an unknown outcome cannot cause a false alarm.
func (w *joinedReads) read(ctx context.Context, c *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(rng.Int64N(int64(3 * w.s.slowdown * simRedisPause))))
		want := w.acknowledged.Load()
		r, err := c.Load(ctx, w.key, true)
		isAnswered := err == nil || errors.Is(err, client.ErrNotFound)
		if isAnswered && r.Version < want {
			w.s.fail("stale read", "a Go client of %s has read version %d after version %d was acknowledged",
				simProxies[1], r.Version, want)
			return
		}
	}
}
