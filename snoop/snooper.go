package snoop

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/engine/serve"
)

// flushTimeout is how long Run waits for the remaining output to be written before it returns.
const flushTimeout = 2 * time.Second

// A Snooper relays client connections to a server and prints the messages that pass through. Create one with [New], and
// call [Snooper.Run] once.
type Snooper struct {
	cfg   Config
	tally *tally
	queue *queue
	log   *ratelog.Logger

	stopping atomic.Bool
	wg       sync.WaitGroup

	mu    sync.Mutex
	conns map[*conn]struct{}
	last  uint64 // last is the number assigned to the newest connection.
}

// New returns a Snooper for cfg, or an error if cfg is invalid. Nothing starts until Run is called.
func New(cfg Config) (*Snooper, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Snooper{cfg: cfg, log: ratelog.New(cfg.Logger), conns: make(map[*conn]struct{})}, nil
}

// Run accepts connections from the listeners and relays them to the server until one of the following happens:
//
//   - ctx is done. Run closes all connections and returns nil.
//   - Every listener has returned io.EOF. Run waits for the open connections to end and returns nil.
//   - A listener fails. Run closes all connections and returns the error. Temporary errors, such as running out of file
//     descriptors, are not failures.
//
// Run closes the listeners. When it returns, all its goroutines have exited, except one that is blocked writing to
// Output.
func (s *Snooper) Run(ctx context.Context, listeners ...net.Listener) error {
	s.tally = newTally(time.Now())
	s.queue = newQueue(s.cfg.Output, s.cfg.MaxQueue,
		func(dst []byte, lines uint64) []byte {
			return s.cfg.append(dst, &dropped{timestamp{time.Now()}, "dropped", lines})
		},
		func(err error) { s.cfg.Logger.Error("cannot write output; still relaying traffic", "error", err) })

	// Cancel ctx to stop accepting and relaying connections. The periodic summaries stop separately, when the channel
	// named served is closed.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var accepting, beside sync.WaitGroup
	served := make(chan struct{})
	failures := make(chan error, len(listeners))
	for _, l := range listeners {
		accepting.Go(func() {
			if err := s.accept(ctx, l); err != nil {
				failures <- err
				cancel()
			}
		})
	}
	stopped := context.AfterFunc(ctx, func() { s.stop(listeners) })
	if s.cfg.Stats && s.cfg.Interval > 0 {
		beside.Go(func() { s.summarize(served) })
	}
	accepting.Wait()
	s.wg.Wait()
	stopped()
	close(served)
	beside.Wait()
	for _, l := range listeners {
		l.Close()
	}
	if s.cfg.Stats {
		s.queue.force(s.sum(s.tally.whole(time.Now())))
	}
	s.queue.close(flushTimeout)
	s.log.Close("connections refused or not accepted")
	close(failures)
	return <-failures
}

// stop closes the listeners and aborts all connections.
func (s *Snooper) stop(listeners []net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping.Store(true)
	for _, l := range listeners {
		l.Close()
	}
	for c := range s.conns {
		c.abort()
	}
}

// accept accepts connections from l until l returns io.EOF or fails, or ctx is done.
func (s *Snooper) accept(ctx context.Context, l net.Listener) error {
	for {
		nc, err := serve.Accept(l, ctx.Done(), s.log)
		if nc == nil {
			return err
		}
		s.start(ctx, nc, l)
	}
}

// start relays the client connection nc on a new goroutine. It closes nc instead if Config.MaxConns is reached or the
// Snooper is stopping.
func (s *Snooper) start(ctx context.Context, nc net.Conn, l net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		nc.Close()
		return
	}
	if len(s.conns) >= s.cfg.MaxConns {
		nc.Close()
		s.tally.count(refused, 1)
		s.log.Warn("connection refused: too many are open", "limit", s.cfg.MaxConns)
		return
	}
	s.last++
	c := newConn(s, nc, s.last, l.Addr().String())
	s.conns[c] = struct{}{}
	s.tally.count(connected, 1)
	s.wg.Go(func() {
		c.run(ctx)
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	})
}

// summarize queues a traffic summary for output every Config.Interval, until the given channel is closed.
func (s *Snooper) summarize(served <-chan struct{}) {
	tick := time.NewTicker(s.cfg.Interval)
	defer tick.Stop()
	for {
		select {
		case <-served:
			return
		case now := <-tick.C:
			s.queue.put(s.sum(s.tally.interval(now)))
		}
	}
}

func (s *Snooper) sum(sum *summary) []byte {
	sum.dropped = s.queue.dropped()
	return s.cfg.append(nil, sum)
}
