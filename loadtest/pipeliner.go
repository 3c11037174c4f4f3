package loadtest

import (
	"context"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire/client"
)

// A pipeliner is a benchmark worker that keeps several requests in flight on one connection. It needs no goroutine per
// request, because the goroutine that reads a response also sends the next request.
type pipeliner struct {
	b     *Bench
	rec   *recorder
	first int // first is the index of the first address to connect to.

	mu    sync.Mutex
	conn  *client.Conn
	slots []*slot
	ended bool
}

// A slot is one position in a benchmark worker's request pipeline. It has at most one request in flight.
type slot struct {
	*stream
	uid  uint32
	busy bool
	done func([]byte, error)
}

func newPipeliner(b *Bench, n int) *pipeliner {
	w := &pipeliner{b: b, rec: b.recorders[n%len(b.recorders)], first: n % len(b.Addresses)}
	for i := range b.Pipeline {
		s := &slot{stream: newStream(b, n*b.Pipeline+i)}
		s.done = func(answer []byte, err error) { w.handleResponse(s, answer, err) }
		s.rec = w.rec
		w.slots = append(w.slots, s)
	}
	return w
}

// run sends requests until ctx is done. Whenever the connection fails, it backs off and connects to the next address.
func (w *pipeliner) run(ctx context.Context) {
	var wait loadgen.Backoff
	for address := w.first; ctx.Err() == nil; address = (address + 1) % len(w.b.Addresses) {
		dialCtx, cancel := context.WithTimeout(ctx, w.b.RequestTimeout)
		nc, err := w.b.Addresses[address].Dial(dialCtx)
		cancel()
		if err != nil {
			if ctx.Err() == nil {
				w.rec.connError("no connection")
			}
			wait.Sleep(ctx)
			continue
		}
		conn := client.NewConn(nc, client.ConnConfig{MaxInFlight: w.b.Pipeline})
		w.mu.Lock()
		w.conn = conn
		w.mu.Unlock()
		since := w.b.elapsed()
		w.driveSlots(ctx, conn)
		w.mu.Lock()
		w.ended = ctx.Err() != nil // if the run is over, requests that Close aborts are not errors
		w.mu.Unlock()
		_ = conn.Close()
		if w.b.elapsed()-since > time.Second {
			wait = 0
		}
		wait.Sleep(ctx)
	}
}

// idleSlotInterval is how often a benchmark worker checks its pipelined requests. It then cancels requests that have
// timed out, and sends new requests in place of failed ones.
const idleSlotInterval = 10 * time.Millisecond

// driveSlots keeps the configured number of requests in flight on conn. It periodically cancels requests that have
// timed out, and replaces those that have failed. It returns when conn is lost or ctx is done.
func (w *pipeliner) driveSlots(ctx context.Context, conn *client.Conn) {
	tick := time.NewTicker(idleSlotInterval)
	defer tick.Stop()
	for {
		w.mu.Lock()
		for _, s := range w.slots {
			if s.busy && w.b.elapsed()-s.sent > w.b.RequestTimeout {
				if canceled, _ := conn.Cancel(s.uid); canceled {
					s.busy = false
					s.recordResponse(nil, client.ErrTimeout)
				}
			}
			if !s.busy {
				w.send(s)
			}
		}
		w.mu.Unlock()
		select {
		case <-tick.C:
		case <-conn.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// send sends the next request for the pipeline slot s. The caller must hold w.mu.
func (w *pipeliner) send(s *slot) {
	op, payload := s.pickAndEncode()
	uid, err := w.conn.Start(op, payload, s.done)
	s.uid, s.busy = uid, err == nil
}

// handleResponse records the response to one pipelined request, and sends a new request in its place. After a failure
// it sends nothing, so that a failing server is not flooded. The method driveSlots then refills the pipeline on its
// next tick.
func (w *pipeliner) handleResponse(s *slot, answer []byte, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.busy = false
	if !w.ended && s.recordResponse(answer, err) {
		w.send(s)
	}
}
