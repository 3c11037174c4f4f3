package serve

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestOrdered checks that responses are written in request order, whichever request finishes first, and that requests
// with the same key execute sequentially.
func TestOrdered(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{})
		p.send("say hello", "do a", "do b", "say c", "hush d", "do a", "say e")
		p.want("hello")
		jobs := i.next(3)
		jobs["d"].complete("not said")
		jobs["b"].complete("b done")
		other := i.dial(t)
		other.send("say it")
		other.want("it") // the blocked requests do not delay another connection
		settle(kind)
		if len(i.begun) > 0 {
			t.Error("two requests with the same key are executing concurrently")
		}
		jobs["a"].complete("a done")
		p.want("a done", "b done", "c")
		i.next(1)["a"].complete("a again")
		p.want("a again", "e")
	})
}

// TestPipeline checks that the responses to a long pipeline arrive in order when its requests finish in random order.
func TestPipeline(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{RequestTimeout: testTimeout})
		const n = 5000
		go func() {
			var all strings.Builder
			for k := range n {
				fmt.Fprintf(&all, "%s %d\n", []string{"do", "say", "hush"}[k%3], k)
			}
			all.WriteString("quit\n")
			p.Write([]byte(all.String()))
		}()
		go func() {
			var waiting []*job
			end := func() {
				k := rand.N(len(waiting))
				j := waiting[k]
				waiting[k] = waiting[len(waiting)-1]
				waiting = waiting[:len(waiting)-1]
				j.complete(string(j.key))
			}
			for range n - n/3 {
				for len(waiting) > 0 && (len(i.begun) == 0 || rand.N(3) == 0) {
					end()
				}
				select {
				case j := <-i.begun:
					waiting = append(waiting, j)
				case <-t.Context().Done():
					return
				}
			}
			for len(waiting) > 0 {
				end()
			}
		}()
		r := bufio.NewReader(p)
		for k := range n {
			if k%3 == 2 {
				continue
			}
			if line, err := r.ReadString('\n'); err != nil || line != fmt.Sprintln(k) {
				t.Fatalf("response %d is %q, %v", k, line, err)
			}
		}
		p.wantClosed()
	})
}

// TestPipelineIsReadLater checks that a client can send a long pipeline before it reads the first response, without
// deadlock.
func TestPipelineIsReadLater(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{RequestTimeout: testTimeout, WriteTimeout: testTimeout})
		const n = 1000
		text := strings.Repeat("x", 4<<10)
		go func() {
			for range n {
				(<-i.begun).complete(text)
			}
		}()
		if err := p.SetWriteDeadline(time.Now().Add(testTimeout / 6)); err != nil {
			t.Fatal(err)
		}
		for k := range n {
			p.send("say "+text, fmt.Sprint("do ", k), "drain")
		}
		r := bufio.NewReader(p)
		for k := range n {
			for _, want := range []string{text, text, "drained"} {
				if line, err := r.ReadString('\n'); err != nil || line != want+"\n" {
					t.Fatalf("response %d is %.20q, %v", k, line, err)
				}
			}
		}
	})
}

// TestDrain checks that Conn.Drain holds back later requests until all earlier requests have their responses.
func TestDrain(t *testing.T) {
	forEachKindInBubble(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{})
		p.send("do a", "do b", "drain", "do c", "say d")
		jobs := i.next(2)
		jobs["b"].complete("b")
		synctest.Wait()
		if len(i.begun) > 0 {
			t.Error("a request after the drain started too early")
		}
		jobs["a"].complete("a")
		p.want("a", "b", "drained")
		i.next(1)["c"].complete("c")
		p.want("c", "d")
	})
}

// TestOverdue checks that a request that times out gets a failure response in the right position, and that its late
// result is discarded.
func TestOverdue(t *testing.T) {
	forEachKindInBubble(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{RequestTimeout: 50 * time.Millisecond})
		p.send("do a", "do b", "do a", "say c")
		jobs := i.next(2)
		jobs["b"].complete("b")
		p.want("failed", "b", "failed", "c")
		jobs["a"].complete("a")
		testutil.Eventually(t, "no request is in flight", func() bool { return i.Stats().InFlight == 0 })
		synctest.Wait()
		if len(i.begun) > 0 {
			t.Error("a request was executed after its timeout response")
		}
		p.send("say d")
		p.want("d")
	})
}

// TestShutdownInOrder checks that Shutdown responds to all received requests, in order, before it closes the
// connection.
func TestShutdownInOrder(t *testing.T) {
	forEachKindInBubble(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{})
		p.send("do a", "do b", "say c")
		jobs := i.next(2)
		done := make(chan error)
		go func() { done <- i.Shutdown(context.Background()) }()
		jobs["b"].complete("b")
		select {
		case err := <-done:
			t.Fatalf("Shutdown has returned: %v", err)
		case <-time.After(2 * shutdownReadTime):
		}
		jobs["a"].complete("a")
		p.want("a", "b", "c")
		p.wantClosed()
		testutil.OK(t, <-done)
	})
}

// TestBrokenInOrder checks that aborting a connection frees the memory of responses that were waiting for an earlier
// response.
func TestBrokenInOrder(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i, p := startAndDial(t, kind, Limits{})
		p.send("do a", "do b", "say c")
		jobs := i.next(2)
		jobs["b"].complete("b")
		testutil.Eventually(t, "two responses are buffered", func() bool { return i.Stats().Untaken == 4 })
		i.abort()
		if n := i.Stats().Untaken; n != 0 {
			t.Errorf("got %d bytes of buffered responses after abort, want 0", n)
		}
		jobs["a"].complete("a")
		p.wantClosed()
		i.waitForStats(t, "the connection is gone", func(s Stats) bool { return s.Connections == 0 && s.InFlight == 0 })
	})
}

// TestShutdownRespondsOnManyConnections checks that Shutdown responds to the requests that have just arrived on 1,000
// connections.
func TestShutdownRespondsOnManyConnections(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i := start(t, kind, Limits{})
		all := make([]*peer, 1000)
		for n := range all {
			all[n] = i.dial(t)
		}
		testutil.Eventually(t, "all are accepted", func() bool { return i.Stats().Connections == int64(len(all)) })
		for _, p := range all {
			p.send("say x")
		}
		testutil.OK(t, i.Shutdown(context.Background()))
		for _, p := range all {
			p.want("x")
		}
	})
}

// TestWaits checks that a request with Call.Waits set blocks neither its own connection nor other connections, even
// with Config.Inline.
func TestWaits(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		i := start(t, kind, Limits{})
		p, other := i.dial(t), i.dial(t)
		p.send("wait a", "do b", "say c")
		jobs := i.next(2)
		other.send("do d")
		i.next(1)["d"].complete("d")
		other.want("d")
		jobs["b"].complete("b")
		jobs["a"].complete("a")
		p.want("a", "b", "c")
	})
}

// TestCloseWhileDraining checks that Server.Close returns immediately while a request is waiting, in Conn.Drain, for an
// earlier request to finish.
func TestCloseWhileDraining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLines()
		s := newServer(t, lines.config())
		p := peer{t, dialPipe(s)}
		defer p.Close()
		p.send("do a", "last b")
		synctest.Wait()
		began := time.Now()
		s.Close()
		if took := time.Since(began); took > 0 {
			t.Errorf("closed after %v", took)
		}
	})
}
