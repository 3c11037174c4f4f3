package serve

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestInFlightInOrder checks that the server stops reading from a connection that has MaxInFlight requests. Finished
// requests still count while their responses wait for an earlier response.
func TestInFlightInOrder(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{MaxInFlight: 3})
		p.send("do a", "do b", "do c", "do d")
		jobs := i.next(3)
		jobs["b"].complete("b")
		jobs["c"].complete("c")
		testutil.Eventually(t, "two responses are buffered", func() bool { return i.Stats().Untaken == 4 })
		settle(kind)
		if len(i.begun) > 0 {
			t.Error("a fourth request started despite MaxInFlight = 3")
		}
		jobs["a"].complete("a")
		p.want("a", "b", "c")
		i.next(1)["d"].complete("d")
		p.want("d")
	})
}

// TestMultiplexedConnections checks that a connection marked with ForMany may use a sixteenth of MaxRequests, and that
// further such connections fall back to MaxInFlight under load.
func TestMultiplexedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		cfg := lines.config()
		cfg.Ordered, cfg.Inline = false, true
		cfg.Limits = Limits{MaxRequests: 256, MaxInFlight: 2, RequestTimeout: time.Hour}
		cfg.Open = func(c *Conn) Session {
			c.ForMany()
			return lineSession{lines, c}
		}
		s := newServer(t, cfg)
		var requests strings.Builder
		for k := range 64 {
			fmt.Fprintln(&requests, "do", k)
		}
		for _, want := range []int64{16, 32, 34, 36} {
			nc := dialPipe(s)
			defer nc.Close()
			go io.WriteString(nc, requests.String())
			synctest.Wait()
			if n := s.Stats().InFlight; n != want {
				t.Errorf("got %d requests in flight, want %d", n, want)
			}
		}
		s.abort()
		for s.Stats().InFlight > 0 {
			(<-lines.begun).complete("")
		}
	})
}

// TestOverloadInOrder checks that a request beyond MaxRequests fails immediately, and that its failure response keeps
// its position in the response order.
func TestOverloadInOrder(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{MaxRequests: 2})
		p.send("do a", "do b", "do c", "say d")
		jobs := i.next(2)
		testutil.Eventually(t, "a third is refused", func() bool { return i.Stats().Overloaded == 1 })
		jobs["b"].complete("b")
		jobs["a"].complete("a")
		p.want("a", "b", "failed", "d")
		if n := i.Stats().Overloaded; n != 1 {
			t.Errorf("got Overloaded = %d, want 1", n)
		}
	})
}

// TestSlowPeer checks that a client that never reads its responses is disconnected after WriteTimeout.
func TestSlowPeer(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{WriteTimeout: 50 * time.Millisecond, MaxUntaken: 1 << 20})
		long := []byte("say " + strings.Repeat("x", 1<<16) + "\n")
		var err error
		for err == nil {
			_, err = p.Write(long)
		}
		if os.IsTimeout(err) {
			t.Fatal("the server did not disconnect a client that never reads")
		}
		i.waitForStats(t, "disconnected", func(s Stats) bool { return s.Connections == 0 && s.Stalled == 1 })
	})
}

// TestSendingPeerIsNotSlow checks that a client that has not read its responses yet is not disconnected after
// WriteTimeout while it is still sending requests.
func TestSendingPeerIsNotSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Second
		cfg := newLines().config()
		cfg.Limits = Limits{WriteTimeout: timeout}
		s := newServer(t, cfg)
		p := &peer{t, dialPipe(s)}
		for range 10 {
			p.send("say x")
			time.Sleep(timeout * 9 / 10)
		}
		p.want(strings.Fields(strings.Repeat("x ", 10))...)
		p.send("say x")
		synctest.Sleep(2 * timeout)
		p.wantClosed()
	})
}

// TestSendingForEverIsSlow checks that a client that keeps sending requests but never reads a response is eventually
// disconnected.
func TestSendingForEverIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Second
		cfg := newLines().config()
		cfg.Limits = Limits{WriteTimeout: timeout}
		s := newServer(t, cfg)
		nc := dialPipe(s)
		for range 100 {
			if _, err := io.WriteString(nc, "say x\n"); err != nil {
				return
			}
			time.Sleep(timeout * 9 / 10)
		}
		t.Error("the connection is still open")
	})
}

// TestBrokenProtocol checks that a protocol error closes the connection, after the responses to earlier requests have
// been written.
func TestBrokenProtocol(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		for text, want := range map[string]string{
			"x":                                   errCommand.Error(),
			"say " + strings.Repeat("x", maxLine): errTooLong.Error(),
		} {
			i, p := startAndDial(t, kind, Limits{})
			go io.WriteString(p, "say hello\n"+text)
			p.want("hello")
			p.wantClosed()
			i.waitForStats(t, "disconnected", func(s Stats) bool { return s.Connections == 0 && s.Broken == 1 })
			if log := i.log.String(); !strings.Contains(log, want) {
				t.Errorf("got log %.200s, want it to contain %s", log, want)
			}
		}
		i, p := startAndDial(t, kind, Limits{})
		io.WriteString(p, "say hel")
		p.Conn.(interface{ CloseWrite() error }).CloseWrite()
		p.wantClosed()
		if !strings.Contains(i.log.String(), errTruncated.Error()) {
			t.Errorf("log: %s", i.log)
		}
	})
}

// TestLongMessage checks that a request of MaxMessage bytes is accepted when it arrives in fragments of various sizes.
func TestLongMessage(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		_, p := startAndDial(t, kind, Limits{})
		long := strings.Repeat("x", maxLine-len("say \n"))
		go func() {
			all := []byte("say a\nsay " + long + "\nsay b\n")
			for _, n := range []int{1, 2, 10, 5000, 100000} {
				p.Write(all[:n])
				all = all[n:]
			}
			p.Write(all)
		}()
		p.want("a", long, "b")
	})
}

// TestUnfinishedMessages checks that MaxHeld bounds the total memory of partly received requests, and that connections
// that exceed their share are closed.
func TestUnfinishedMessages(t *testing.T) {
	t.Run("one by one", func(t *testing.T) { unfinishedMessages(t, false) })
	t.Run("concurrently", func(t *testing.T) { unfinishedMessages(t, true) })
}

func unfinishedMessages(t *testing.T, concurrently bool) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		cfg := newLines().config()
		cfg.Limits = Limits{MaxHeld: limit, MessageTimeout: time.Hour}
		s := newServer(t, cfg)
		var all []net.Conn
		for range 8 {
			nc := dialPipe(s)
			defer nc.Close()
			all = append(all, nc)
		}
		for _, nc := range all {
			go nc.Write(append([]byte("say "), make([]byte, maxLine/2)...))
			if !concurrently {
				synctest.Wait()
			}
		}
		synctest.Wait()
		if n := s.counters.unfinished.Load(); n > limit {
			t.Errorf("got %d bytes of read buffers, want at most %d", n, limit)
		}
		// Expect some of the 8 connections to be closed. All 8 may be closed only if they reach the memory limit
		// concurrently.
		if n := s.Stats().Stalled; n == 0 || n == 8 && !concurrently {
			t.Errorf("got %d of 8 connections closed, want some but not all", n)
		}
	})
}

// TestMessageTimeoutExcludesBackpressure checks that MessageTimeout runs only while the server is reading, and not
// while it waits for the client to read responses.
func TestMessageTimeoutExcludesBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		cfg := lines.config()
		cfg.Ordered, cfg.Inline = false, true
		cfg.Limits = Limits{MessageTimeout: time.Second, WriteTimeout: time.Hour, RequestTimeout: time.Hour}
		s := newServer(t, cfg)
		p := &peer{t, dialPipe(s)}
		_, err := io.WriteString(p, "do a\ndo b\nsay he")
		testutil.OK(t, err)
		long := strings.Repeat("x", 3*maxConnBuffer)
		jobs := lines.next(2)
		synctest.Wait() // The server must be reading before the responses pile up, or it would not take the next byte.
		for _, j := range jobs {
			j.complete(long)
		}
		synctest.Wait()
		_, err = io.WriteString(p, "l")
		testutil.OK(t, err)
		synctest.Sleep(time.Minute)
		p.want(long, long)
		p.send("lo")
		p.want("hello")
		_, err = io.WriteString(p, "say he")
		testutil.OK(t, err)
		synctest.Sleep(2 * time.Second)
		p.wantClosed()
	})
}

// TestMaxHeld checks that MaxHeld bounds the total memory of requests in flight, and that a connection that holds
// little memory is still served at the limit.
func TestMaxHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const conns, limit = 32, 2 << 20
		lines := newLines()
		cfg := lines.config()
		cfg.Inline = true
		cfg.Limits = Limits{MaxHeld: limit, RequestTimeout: time.Hour}
		cfg.MessageTimeout, cfg.WriteTimeout = 2*time.Hour, 2*time.Hour
		s := newServer(t, cfg)
		payload := bytes.Repeat([]byte("x"), 30000)
		burst := bytes.Repeat(append(append([]byte("do "), payload...), '\n'), 64)
		var all []net.Conn
		for range conns {
			nc := dialPipe(s)
			defer nc.Close()
			all = append(all, nc)
		}
		// Wait until the server has registered all connections, because each connection's memory share depends on their
		// number.
		synctest.Wait()
		for _, nc := range all {
			go nc.Write(burst) // blocks, because the server stops reading partway
		}
		synctest.Wait()

		perConn := max(flushSize, limit/conns) + len(payload)
		if held, maxBytes := s.Stats().Held, int64(limit+conns*perConn); held > maxBytes || held < limit {
			t.Errorf("%d connections hold %d bytes, want %d to %d", conns, held, limit, maxBytes)
		}

		before := s.Stats().InFlight
		nc := dialPipe(s)
		defer nc.Close()
		go nc.Write([]byte("do another\n"))
		synctest.Wait()
		if s.Stats().InFlight != before+1 {
			t.Error("the request of a connection that holds little memory was not started")
		}

		s.abort()
		for s.Stats().InFlight > 0 {
			(<-lines.begun).complete("")
		}
		synctest.Wait()
		if held := s.Stats().Held; held != 0 {
			t.Errorf("got %d bytes held with no request in flight, want 0", held)
		}
	})
}

// TestRequestTimeoutExcludesQueueing checks that, on an ordered connection, time spent queued behind an earlier request
// does not count toward RequestTimeout, unless that earlier request times out.
func TestRequestTimeoutExcludesQueueing(t *testing.T) {
	for _, inline := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			lines := newLines()
			cfg := lines.config()
			cfg.Inline, cfg.Limits = inline, Limits{RequestTimeout: time.Second}
			s := newServer(t, cfg)
			p := &peer{t, dialPipe(s)}
			go io.WriteString(p, strings.Repeat("do a\n", 4)+"drain\n"+strings.Repeat("do b\n", 4))
			slowly := func(key string) {
				j := lines.next(1)[key]
				time.Sleep(900 * time.Millisecond)
				j.complete("done")
			}
			go func() {
				for range 4 {
					slowly("a")
				}
				slowly("b")
			}()
			p.want("done", "done", "done", "done", "drained", "done")
			began := time.Now()
			p.want("failed", "failed", "failed")
			if took := time.Since(began); took > time.Second {
				t.Errorf("three requests took %v to fail, want at most 1s", took)
			}
			if j := <-lines.begun; inline {
				j.complete("too late")
			}
		})
	}
}

// TestUnorderedTimeoutIncludesQueueing checks that, without Config.Ordered, time spent queued behind an earlier request
// counts toward RequestTimeout.
func TestUnorderedTimeoutIncludesQueueing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		cfg := lines.config()
		cfg.Ordered, cfg.Limits = false, Limits{RequestTimeout: time.Second}
		s := newServer(t, cfg)
		p := &peer{t, dialPipe(s)}
		began := time.Now()
		p.send("do a", "do a")
		first := lines.next(1)["a"]
		time.Sleep(900 * time.Millisecond)
		first.complete("done")
		p.want("done", "failed")
		if took := time.Since(began); took != time.Second {
			t.Errorf("the second request failed after %v, want 1s", took)
		}
	})
}

// TestDeadlineAfterLateRequest checks that a queued request still times out if the request ahead of it finishes exactly
// at its own deadline, just before the connection's timeout timer fires.
func TestDeadlineAfterLateRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		cfg := lines.config()
		cfg.Inline, cfg.Limits = true, Limits{RequestTimeout: time.Second}
		s := newServer(t, cfg)
		p := &peer{t, dialPipe(s)}
		testutil.OK(t, p.SetReadDeadline(time.Now().Add(testTimeout)))
		p.send("do a")
		first := lines.next(1)["a"]
		time.Sleep(time.Second / 2)
		p.send("do a")
		synctest.Wait()
		first.c.calls.timer.Stop()
		time.Sleep(time.Second / 2)
		first.complete("done")
		p.want("done")
		first.c.expire()
		p.want("failed")
		(<-lines.begun).complete("too late")
	})
}

// TestManyUnreadResponses checks that clients that delay reading many responses are not disconnected, that the buffered
// responses stay bounded, and that the clients eventually receive every response.
func TestManyUnreadResponses(t *testing.T) {
	for _, c := range []struct {
		ordered     bool
		conns, size int // the number of connections, and the size of each response in bytes
	}{
		{false, 1, 8 << 10}, {true, 1, 8 << 10}, {true, 1, 64 << 10}, {true, 1, 1 << 20},
		{true, 10, 8 << 10}, {true, 10, 64 << 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			const limit = 4 << 20
			all := min(2*defaultMaxInFlight, 5*limit/c.size/c.conns)
			lines := newLines()
			cfg := lines.config()
			cfg.Ordered, cfg.Inline, cfg.Limits = c.ordered, true, Limits{MaxUntaken: limit}
			s := newServer(t, cfg)
			rng := rand.New(rand.NewPCG(1, 0))
			completeAll := func(answer string) {
				for synctest.Wait(); len(lines.begun) > 0; synctest.Wait() {
					var jobs []*job
					for range len(lines.begun) {
						jobs = append(jobs, <-lines.begun)
					}
					for _, k := range rng.Perm(len(jobs)) {
						jobs[k].complete(answer)
					}
				}
			}
			var conns []net.Conn
			var requests strings.Builder
			for k := range all {
				fmt.Fprintln(&requests, "load", k)
			}
			for range c.conns {
				nc := dialPipe(s)
				defer nc.Close()
				conns = append(conns, nc)
				go io.WriteString(nc, strings.Repeat("load x\n", 400))
				go io.CopyN(io.Discard, nc, 400*2)
				completeAll("x")
			}
			for _, nc := range conns {
				go io.WriteString(nc, requests.String())
			}
			answer := strings.Repeat("x", c.size-1)
			completeAll(answer)
			maxBytes := limit
			if c.conns > 1 {
				// The first few connections can fill the server's output buffer limit. The others may still buffer an
				// equal share of that limit each, which at most doubles the total. Each connection may also be writing
				// one response.
				maxBytes = 2*s.softOutputLimit() + c.conns*max(c.size, 2*flushSize)
			}
			if n := int(s.Stats().Untaken); c.ordered && n < limit/2 || n > maxBytes {
				t.Errorf("%+v: got %d bytes of buffered responses, outside the expected range", c, n)
			}
			for taken := range all {
				for _, nc := range conns {
					if _, err := io.CopyN(io.Discard, nc, int64(c.size)); err != nil {
						t.Fatalf("%+v: after %d responses: %v", c, taken, err)
					}
					completeAll(answer)
				}
			}
		})
	}
}

// TestAllFailAtOnce checks that pipelined requests to an unresponsive store all fail after a single RequestTimeout, not
// after one timeout each.
func TestAllFailAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		cfg := lines.config()
		cfg.Limits = Limits{MaxUntaken: 8 << 20, RequestTimeout: time.Second}
		s := newServer(t, cfg)
		p := &peer{t, dialPipe(s)}
		began := time.Now()
		for k := range 100 {
			p.send(fmt.Sprint("do ", k))
		}
		p.want(strings.Fields(strings.Repeat("failed ", 100))...)
		if took := time.Since(began); took != time.Second {
			t.Errorf("the requests failed after %v, want 1s", took)
		}
	})
}

// TestRequestTimeoutExcludesClientPause checks that buffered requests do not time out while the client pauses reading,
// and are executed when it resumes.
func TestRequestTimeoutExcludesClientPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const all, limit = 30, 1 << 20
		lines := newLines()
		cfg := lines.config()
		cfg.Limits = Limits{MaxUntaken: limit, RequestTimeout: time.Second, WriteTimeout: time.Hour}
		s := newServer(t, cfg)
		answer := strings.Repeat("x", limit/10)
		go func() {
			for {
				select {
				case j := <-lines.begun:
					j.complete(answer)
				case <-t.Context().Done():
					return
				}
			}
		}()
		p := &peer{t, dialPipe(s)}
		_, err := io.WriteString(p, strings.Repeat("load a\n", all))
		testutil.OK(t, err)
		synctest.Sleep(time.Minute)
		testutil.OK(t, p.SetReadDeadline(time.Now().Add(testTimeout)))
		for range all {
			p.want(answer)
		}
	})
}

// TestWrittenResponsesAreFreed checks that a large response buffer can be garbage collected once it is written, even
// while later responses are still queued.
func TestWrittenResponsesAreFreed(t *testing.T) {
	s, err := New(newLines().config())
	testutil.OK(t, err)
	defer s.Close()
	c := outputSource{&Conn{s: s}}
	// Do not take this buffer from the pool, because a finished request of another test may still point to it.
	c.out.buf = new(make([]byte, 2*largeResponse))
	first := weak.Make(c.out.buf)
	*c.out.bufferFor(0) = make([]byte, 2*largeResponse)
	c.out.bufferFor(0)
	c.Wrote(len(c.Take()), nil)
	runtime.GC()
	runtime.GC() // sync.Pool drops an unused buffer only at the second collection
	if first.Value() != nil {
		t.Error("the first response is still in memory")
	}
	runtime.KeepAlive(c.Conn)
}

// TestWaitingRequestsHoldLittle checks that small requests in flight do not pin large pooled buffers left over from
// earlier responses or requests.
func TestWaitingRequestsHoldLittle(t *testing.T) {
	testutil.SerialBubble(t, waitingRequestsHoldLittle)
}

func waitingRequestsHoldLittle(t *testing.T) {
	const many = defaultMaxInFlight
	for range many {
		b := make([]byte, 0, 1<<15)
		putBuffer(&b)
	}
	i := start(t, "memory inline", Limits{RequestTimeout: time.Hour, MaxUntaken: 1<<31 - 1})
	p := i.dial(t)
	var burst []byte
	for k := range many {
		burst = fmt.Appendf(burst, "do %d\n", k)
	}
	answer := strings.Repeat("x", 30000)
	for round := range 4 {
		if _, err := p.Write(burst); err != nil {
			t.Fatal(err)
		}
		jobs := i.next(many)
		var sum int
		for _, j := range jobs {
			sum += cap(*j.kept)
		}
		if sum > maxConnBuffer {
			t.Fatalf("in round %d, %d requests hold %d bytes", round, many, sum)
		}
		go func() {
			for _, j := range jobs {
				j.complete(answer)
			}
		}()
		if _, err := io.CopyN(io.Discard, p, int64(many*(len(answer)+1))); err != nil {
			t.Fatal(err)
		}
	}
}

// A stalledHandshakeConn is a connection whose TLS handshake blocks until its context is done.
type stalledHandshakeConn struct{ net.Conn }

func (stalledHandshakeConn) HandshakeContext(ctx context.Context) error {
	<-ctx.Done()
	return errors.New("no handshake came")
}

// TestHandshake checks that a connection whose TLS handshake stalls is closed after MessageTimeout.
func TestHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := newLines().config()
		cfg.Limits = Limits{MessageTimeout: time.Second}
		s, err := New(cfg)
		testutil.OK(t, err)
		ours, theirs := net.Pipe()
		began := time.Now()
		testutil.OK(t, s.ServeConn(stalledHandshakeConn{theirs}))
		if took := time.Since(began); took != time.Second {
			t.Errorf("the handshake timed out after %v, want 1s", took)
		}
		if _, err := ours.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the client read %v, want EOF", err)
		}
		if n := s.Stats().Broken; n != 1 {
			t.Errorf("unexpected Stats.Broken = %d", n)
		}
		s.Close()
	})
}

// A portCheckConn simulates a client that connects and then disconnects without starting a TLS handshake.
type portCheckConn struct{ net.Conn }

func (portCheckConn) HandshakeContext(context.Context) error { return io.EOF }

// TestPortCheck checks that a client that only tests whether a TLS port is open, as load balancers do, is not counted
// as a protocol error.
func TestPortCheck(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, err := New(newLines().config())
		testutil.OK(t, err)
		ours, theirs := net.Pipe()
		testutil.OK(t, s.ServeConn(portCheckConn{theirs}))
		if _, err := ours.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the client read %v, want EOF", err)
		}
		s.Close()
		if n := s.Stats().Broken; n != 0 {
			t.Errorf("unexpected Stats.Broken = %d", n)
		}
	})
}

// TestStuckConnection checks that Close returns even if a client makes closing its TLS connection block.
func TestStuckConnection(t *testing.T) {
	testutil.LargeButRaced(t) // Close waits for a mutex, which would stop the clock of a bubble.
	s, err := New(newLines().config())
	testutil.OK(t, err)
	ours, theirs := net.Pipe()
	defer ours.Close()
	c := testutil.NewStuckTLS(theirs)
	go s.ServeConn(c)
	<-c.Stuck
	testutil.Returns(t, "closing the server", func() { s.Close() })
}

// TestStalledClientsDoNotExhaustMaxRequests checks that a new client is still served while other clients pipeline more
// unfinished requests than MaxRequests allows.
func TestStalledClientsDoNotExhaustMaxRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		cfg := lines.config()
		cfg.Inline, cfg.Limits = true, Limits{MaxRequests: 64, MaxInFlight: 16, MaxConns: 16}
		s := newServer(t, cfg)
		for k := range 7 {
			nc := dialPipe(s)
			defer nc.Close()
			go io.WriteString(nc, strings.Repeat(fmt.Sprintln("do", k), 16))
		}
		synctest.Wait()
		p := &peer{t, dialPipe(s)}
		p.send("do mine")
		synctest.Wait()
		for len(lines.begun) > 0 {
			if j := <-lines.begun; string(j.key) == "mine" {
				j.complete("done")
			}
		}
		p.want("done")
	})
}

// TestSmallResponseOvertakesLarge checks that, on an unordered connection, a small response does not wait behind a
// large response that is deferred for lack of output buffer space.
func TestSmallResponseOvertakesLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, others = 4 << 20, 5
		lines := newLines()
		cfg := lines.config()
		cfg.Ordered, cfg.Inline, cfg.Limits = false, true, Limits{MaxUntaken: limit}
		s := newServer(t, cfg)
		asked := 0
		ask := func(nc net.Conn) *job {
			asked++
			go io.WriteString(nc, fmt.Sprintln("load", asked))
			return <-lines.begun
		}
		answer := func(j *job, size int) {
			j.complete(strings.Repeat("x", size-1))
			synctest.Wait()
		}
		const first = 700_000
		p := &peer{t, dialPipe(s)}
		jobs := []*job{ask(p), ask(p), ask(p), ask(p)}
		answer(jobs[0], first) // the server blocks writing this response, because the client is not reading
		answer(jobs[1], first)
		for range others {
			nc := dialPipe(s)
			defer nc.Close()
			answer(ask(nc), 500_000)
		}
		answer(jobs[2], 1_000_000)
		answer(jobs[3], 10)
		began := time.Now()
		_, err := io.CopyN(io.Discard, p, 2*first)
		testutil.OK(t, err)
		synctest.Wait()
		(<-lines.begun).complete(strings.Repeat("x", 9))
		p.want(strings.Repeat("x", 9))
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the small response took %v, want at most 100ms", took)
		}
	})
}

// TestBusyConnectionsKeepLittle checks that connections that pipeline many requests get larger read buffers, and that
// these buffers total at most a sixteenth of MaxHeld.
func TestBusyConnectionsKeepLittle(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const connections, keeping = 10, 3
		i := start(t, "memory", Limits{MaxHeld: 16 * keeping * busyBuffer})
		lines := slices.Repeat([]string{strings.Repeat("x", 100)}, 100)
		for range connections {
			p := i.dial(t)
			p.send("say " + strings.Join(lines, "\nsay "))
			p.want(lines...)
		}
		synctest.Wait()
		if n := i.counters.unfinished.Load(); n != keeping*busyBuffer {
			t.Errorf("%d bytes are kept, want %d", n, keeping*busyBuffer)
		}
	})
}
