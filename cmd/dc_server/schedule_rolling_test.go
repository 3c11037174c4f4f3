package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

const (
	rollingLink = 200e6 / 8 // rollingLink is the bandwidth between nodes, in bytes per second in each direction.
	// rollingMissed is how many bytes the clients write while the first node to be restarted is down.
	rollingMissed   = 350 << 20
	rollingSession  = 32_000 // rollingSession is the size of each session in bytes.
	rollingWriters  = 8
	maxWriteLatency = time.Second // maxWriteLatency is the longest that any write may take during the rolling restart.
)

// TestSchedulesRollingRestart checks that no write fails or stalls during a rolling restart. Like an orchestrator, it
// stops the next node as soon as the previous node reports ready. The node that restarts first has a large backlog to
// catch up on, and the links between nodes have limited bandwidth.
func TestSchedulesRollingRestart(t *testing.T) {
	if os.Getenv(scheduleCount) == "" {
		t.Skipf("%s is not set; make soak sets it", scheduleCount)
	}
	servers, err := daemons.NewCluster(processConfig(t), 3)
	testutil.OK(t, err)
	var list []string
	for _, s := range servers {
		list = append(list, s.Name+"="+throttledAddress(t, s.Peer))
	}
	for _, s := range servers {
		s.Flags("-cluster", strings.Join(list, ","), "-peer", s.Peer)
	}
	startAll(t, servers)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	for _, s := range servers {
		waitReady(t, ctx, s)
	}
	w := startWriting(t, servers)
	for i, s := range servers {
		testutil.OK(t, s.Stop())
		if i == 0 {
			for before := w.bytes.Load(); w.bytes.Load()-before < rollingMissed; {
				if t.Failed() { // the writers have stopped after an error
					t.FailNow()
				}
				select {
				case <-time.After(10 * time.Millisecond):
				case <-ctx.Done():
					t.Fatalf("%d MB written: %v", w.bytes.Load()>>20, ctx.Err())
				}
			}
		}
		testutil.OK(t, s.Start())
		began := time.Now()
		waitReady(t, ctx, s)
		t.Logf("%s is ready after %v; the longest write took %v", s.Name, time.Since(began).Round(time.Millisecond),
			time.Duration(w.longest.Load()).Round(time.Millisecond))
	}
	w.stop()
	if took := time.Duration(w.longest.Load()); took > maxWriteLatency {
		t.Errorf("a write took %v", took)
	}
	t.Logf("%d MB written", w.bytes.Load()>>20)
}

func waitReady(t *testing.T, ctx context.Context, s *daemons.Server) {
	t.Helper()
	c := s.Admin()
	defer c.Close()
	testutil.Until(t, func() error {
		if died := s.Died(); died != nil {
			t.Fatal(died)
		}
		why, err := c.Ready(ctx)
		if why != "" {
			err = errors.New(why)
		}
		return err
	})
}

// A writeLoad is a background write workload. It tracks the total bytes written and the longest write latency.
type writeLoad struct {
	bytes, longest atomic.Int64
	stop           func()
}

func startWriting(t *testing.T, servers daemons.Cluster) *writeLoad {
	var cfg proxy.Config
	for _, s := range servers {
		cfg.Servers = append(cfg.Servers, proxy.At(s.Listen))
	}
	p, err := proxy.New(cfg)
	testutil.OK(t, err)
	testutil.Until(t, func() error { // wait for the proxy to connect
		if err := p.Have(t.Context(), []byte("none")); err != wire.NotOK {
			return fmt.Errorf("have: %w", err)
		}
		return nil
	})
	w := new(writeLoad)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	data := make([]byte, rollingSession)
	for i := range rollingWriters {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				began := time.Now()
				err := p.Add(ctx, fmt.Appendf(nil, "%d of %d", n, i), data, time.Hour)
				took := time.Since(began)
				switch {
				case ctx.Err() != nil:
					return
				case err != nil:
					t.Errorf("a write failed after %v: %v", took, err)
					return
				}
				w.bytes.Add(rollingSession)
				for most := w.longest.Load(); int64(took) > most && !w.longest.CompareAndSwap(most, int64(took)); {
					most = w.longest.Load()
				}
			}
		})
	}
	w.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		p.Close()
	})
	t.Cleanup(w.stop)
	return w
}

// throttledAddress starts a TCP proxy for the given address, and returns the proxy's address. The proxy forwards
// rollingLink bytes per second in each direction.
func throttledAddress(t *testing.T, to string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.OK(t, err)
	t.Cleanup(func() { l.Close() })
	in, out := new(link), new(link)
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer from.Close()
				there, err := net.Dial("tcp", to)
				if err != nil {
					return
				}
				defer there.Close()
				go func() {
					defer from.Close()
					defer there.Close()
					out.copy(from, there)
				}()
				in.copy(there, from)
			}()
		}
	}()
	return l.Addr().String()
}

// A link simulates one direction of a network link, whose limited bandwidth is shared by all connections.
type link struct {
	mu   sync.Mutex
	free time.Time // free is when the link will have transmitted all the bytes queued so far.
}

// linkBurst is how much unused time a simulated network link may make up for by sending faster. The link sleeps after
// each chunk of data, and each sleep overruns by about as long as the chunk takes to send. Without this allowance, the
// link would run at half its nominal speed.
const linkBurst = 10 * time.Millisecond

// transmit blocks for as long as the link needs to transmit n more bytes.
func (l *link) transmit(n int) {
	l.mu.Lock()
	if idle := time.Now().Add(-linkBurst); l.free.Before(idle) {
		l.free = idle
	}
	l.free = l.free.Add(time.Duration(float64(n) / rollingLink * float64(time.Second)))
	wait := time.Until(l.free)
	l.mu.Unlock()
	<-time.After(wait)
}

func (l *link) copy(to io.Writer, from io.Reader) {
	b := make([]byte, 16<<10)
	for {
		n, err := from.Read(b)
		if n > 0 {
			l.transmit(n)
			if _, err := to.Write(b[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}
