package serve

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	// crowdSize is the number of clients in a crowd, which far exceeds the permits of a crowdServer.
	crowdSize = 10 * minPermits
	// crowdTimeout is the RequestTimeout of a crowdServer.
	crowdTimeout = 2 * time.Second
)

// page is a request or response that needs a permit.
var page = strings.Repeat("x", 20_000)

// A holdingSession adds these requests to the test protocol:
//
//	hold N     keeps N bytes, and responds with "held" or "starved"
//	block KEY  like "do", but suspends the connection
//	many       calls Conn.ForMany, and has no response
//	N ...      any request of N bytes in all, which announces that size
//
// It responds with "starved" to a request for which there is no memory, and closes the connection.
type holdingSession struct{ lineSession }

func (s holdingSession) Next(b []byte) (int, error) {
	line, _, whole := bytes.Cut(b, []byte("\n"))
	verb, rest, _ := bytes.Cut(line, []byte(" "))
	size, err := strconv.Atoi(string(verb))
	switch {
	case !whole && s.conn.Starved():
		s.conn.Answer(text("starved"))
		return 0, io.EOF
	case !whole:
		s.conn.Expect(size)
		return 0, nil
	case string(verb) == "hold":
		n, _ := strconv.Atoi(string(rest))
		s.conn.Answer(text(map[bool]string{true: "held", false: "starved"}[s.conn.Hold(n)]))
	case string(verb) == "many":
		s.conn.ForMany()
	case string(verb) == "block":
		s.conn.Suspend()
		j := &job{lines: s.lines, verb: "do"}
		j.key, j.ExtraTimeout = j.Keep(rest), time.Hour
		s.conn.Begin(j, 0)
	case err == nil:
		s.conn.Answer(text("received"))
	default:
		return s.lineSession.Next(b)
	}
	return len(line) + 1, nil
}

// A crowdServer has minPermits permits, and no other memory for a page.
type crowdServer struct {
	*testServer
	t *testing.T
}

func startCrowdServer(t *testing.T, change ...func(*Config)) crowdServer {
	s := crowdServer{&testServer{lines: newLines()}, t}
	cfg := s.config()
	cfg.Open = func(c *Conn) Session { return holdingSession{lineSession{s.lines, c}} }
	cfg.Inline, cfg.Limits = true, Limits{MaxHeld: 2 * readBuffer, RequestTimeout: crowdTimeout}
	for _, f := range change {
		f(&cfg)
	}
	s.Server = newServer(t, cfg)
	s.SetBudget(budget.New(10 * maxLine)) // Its pool for input holds one request.
	t.Cleanup(func() {
		s.Close()
		s.completeAll("")
		if n := s.counters.unfinished.Load(); s.permits.taken != 0 || s.permits.hasWaiters() || n != 0 {
			t.Errorf("%d permits and %d bytes are left after Close", s.permits.taken, n)
		}
	})
	return s
}

// join connects a client that sends input in the background, and lets the server settle. A read returns only the
// server's own writes, because the connection has no buffer.
func (s crowdServer) join(input string) *peer {
	nc := dialPipe(s.Server)
	s.t.Cleanup(func() { nc.Close() })
	go io.WriteString(nc, input)
	synctest.Wait()
	return &peer{s.t, nc}
}

// crowd connects n clients that send input and discard all responses.
func (s crowdServer) crowd(n int, input string) {
	for range n {
		go io.Copy(io.Discard, s.join(input).Conn)
	}
	synctest.Wait()
}

// completeAll completes jobs until no more start.
func (s crowdServer) completeAll(answer string) {
	for synctest.Wait(); len(s.begun) > 0; synctest.Wait() {
		(<-s.begun).complete(answer)
	}
}

func (s crowdServer) wantExecuting(want int) {
	s.t.Helper()
	if synctest.Wait(); len(s.begun) != want {
		s.t.Fatalf("%d requests execute, want %d", len(s.begun), want)
	}
}

func TestCrowdWaitsForPermits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		for n := range crowdSize {
			s.crowd(1, fmt.Sprintf("do %d %s\n", n, page))
		}
		for n := range crowdSize {
			s.wantExecuting(min(crowdSize-n, minPermits))
			used := s.counters.unfinished.Load() + s.Stats().Held
			if most := int64(s.cfg.MaxHeld + minPermits*permitBytes); used > most {
				t.Fatalf("requests take %d bytes, want at most %d", used, most)
			}
			j := <-s.begun
			if got, _, _ := strings.Cut(string(j.key), " "); got != strconv.Itoa(n) {
				t.Fatalf("request %s has the permit of request %d", got, n)
			}
			j.complete("done")
		}
	})
}

func TestWhoNeedsNoPermit(t *testing.T) {
	for name, c := range map[string]struct {
		input   string
		maxHeld int
	}{
		"a server with room": {"do " + page + "\n", 1 << 30},
		"small requests":     {"do " + page[:readBuffer-4] + "\n", 1},
		"proxies":            {"many\ndo " + page + "\n", 1},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startCrowdServer(t, func(cfg *Config) { cfg.MaxHeld = c.maxHeld })
			s.crowd(crowdSize, c.input)
			s.wantExecuting(crowdSize)
		})
	}
}

func TestRequestsInFlightCountAsInput(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t, func(cfg *Config) { cfg.MaxHeld = 2 * permitBytes })
		s.crowd(crowdSize, "many\ndo "+page+"\n")
		s.crowd(crowdSize, "do "+page+"\n")
		s.wantExecuting(crowdSize + minPermits)
	})
}

func TestPipelineYieldsItsPermit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const transactions = 10 // They fill the limit, which the requests in flight alone do not reach.
		s := startCrowdServer(t, func(cfg *Config) { cfg.MaxHeld = transactions * len(page) })
		s.crowd(transactions, fmt.Sprintln("hold", len(page)))
		s.crowd(minPermits, "do first "+page+"\n"+strings.Repeat("do later "+page+"\n", 10))
		s.crowd(1, "do other "+page+"\n")
		for range minPermits {
			(<-s.begun).complete("done")
			synctest.Wait()
		}
		if j := <-s.begun; !bytes.HasPrefix(j.key, []byte("other")) {
			t.Errorf("the request %.5s has overtaken the one in line", j.key)
		}
	})
}

// TestHeldMemoryNeedsOnePermit checks that transactions wait for a permit, and then finish although others are in line.
func TestHeldMemoryNeedsOnePermit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		s.crowd(crowdSize, "hold 20000\nsay "+page+"\nhold 40000\ndo exec\ndrain\nhold 0\n")
		for n := range crowdSize {
			s.wantExecuting(min(crowdSize-n, minPermits))
			(<-s.begun).complete("done")
		}
	})
}

func TestBorrowerNeedsNoPermit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		s.crowd(crowdSize, "do "+page+"\n")
		began, large := time.Now(), strings.Repeat("x", 100_000)
		s.join("hold 100000\nsay "+page+"\n").want("held", page)
		// This request is longer than it announces, so the next ones arrive in the borrowed buffer.
		s.join("70000 "+large+"\nhold 20000\nsay "+page+"\n").want("received", "held", page)
		if took := time.Since(began); took > 0 {
			t.Errorf("the borrowers have waited for %v", took)
		}
	})
}

// TestGrowingRequestLeavesItsPermit checks that a request that outgrows its permit gives it up once it has borrowed.
func TestGrowingRequestLeavesItsPermit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		s.join("say " + strings.Repeat("x", 100_000))
		s.crowd(crowdSize, "do "+page+"\n")
		s.wantExecuting(minPermits)
	})
}

func TestBlockedRequestEndsItsPermit(t *testing.T) {
	for name, input := range map[string]string{"arguments": "block " + page + "\n", "held": "hold 20000\nblock a\n"} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startCrowdServer(t)
			s.crowd(crowdSize, input)
			s.wantExecuting(crowdSize)
		})
	}
}

func TestSilentClientsLoseTheirPermits(t *testing.T) {
	large := "100000 " + strings.Repeat("x", 100_000)
	for name, c := range map[string]struct {
		silent       int
		input, other string
		want         string
	}{
		"within a request":       {crowdSize, "say " + page, "say " + page, page},
		"within a transaction":   {minPermits, "hold 20000\n", "say " + page, page},
		"within a large request": {1, large[:20_000], large, "received"},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startCrowdServer(t)
			s.crowd(c.silent, c.input)
			began := time.Now()
			s.join(c.other + "\n").want(c.want)
			if took := time.Since(began); took < s.silenceTimeout() || took > 2*s.silenceTimeout() {
				t.Errorf("the request has waited for %v, want 1 to 2 times %v", took, s.silenceTimeout())
			}
		})
	}
}

// TestSilenceIsHarmlessWithoutALine checks that only MessageTimeout limits a client for whose permit nobody waits.
func TestSilenceIsHarmlessWithoutALine(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		slow, stalled, idle := s.join("say "+page), s.join("say "+page), s.join("hold 20000\n")
		idle.want("held")
		synctest.Sleep(defaultPeerTimeout - time.Second)
		slow.send("")
		slow.want(page)
		synctest.Sleep(time.Second)
		if n := s.Stats().Connections; n != 2 {
			t.Errorf("%d connections are open after MessageTimeout, want 2", n)
		}
		stalled.wantClosed()
		idle.wantOpen()
	})
}

// TestAwaitingAResponseIsNoSilence checks that a slow store costs no client its connection.
func TestAwaitingAResponseIsNoSilence(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		s.crowd(crowdSize, "hold 20000\ndo a\n")
		synctest.Sleep(crowdTimeout - time.Millisecond)
		if n := s.Stats().Stalled; n > 0 {
			t.Errorf("%d clients were disconnected", n)
		}
	})
}

func TestSlowReaderIsNotSilent(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCrowdServer(t)
		p := s.join("hold 20000\n")
		p.want("held")
		s.crowd(crowdSize, "do "+page+"\n")
		for range 4 {
			p.send("say hello")
			synctest.Sleep(s.silenceTimeout() * 4 / 5)
			p.want("hello")
		}
	})
}

func TestWaitForAPermitTimesOut(t *testing.T) {
	for name, input := range map[string]string{"request": "do " + page + "\n", "transaction": "hold 20000\n"} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startCrowdServer(t)
			s.crowd(minPermits, "do "+page+"\n")
			began := time.Now()
			s.join(input).want("starved")
			if took := time.Since(began); took != crowdTimeout {
				t.Errorf("the request was rejected after %v, want %v", took, crowdTimeout)
			}
			s.wantExecuting(minPermits)
		})
	}
}

func TestUnreadResponsesWaitForPermits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		// Responses that are due may take 5 MiB however low the limit is.
		const free = 5 * maxConnBuffer
		answer := strings.Repeat("x", 60_000)
		s := startCrowdServer(t, func(cfg *Config) { cfg.MaxUntaken = 1 << 20 })
		for range free/len(answer) + 2*minPermits - 1 {
			s.join("load a\n")
			j := <-s.begun
			testutil.OK(t, j.c.budget.Work.Take(t.Context(), len(answer)))
			j.Prepaid = len(answer)
			j.complete(answer)
			s.completeAll(answer)
		}
		if n := s.Stats().Untaken; n > free+minPermits*permitBytes {
			t.Errorf("unread responses take %d bytes, want at most %d", n, free+minPermits*permitBytes)
		}
		began := time.Now()
		small := s.join("load small\ndo write\n")
		jobs := s.next(2)
		jobs["write"].complete(answer) // This response cannot be postponed, but must not cost the connection.
		synctest.Wait()
		jobs["small"].complete(page[:1000])
		small.want(page[:1000], answer)
		if took := time.Since(began); took > 0 {
			t.Errorf("a small response has waited for %v", took)
		}

		p := s.join("load a\n")
		s.completeAll(answer)
		synctest.Sleep(2 * s.silenceTimeout()) // The clients that do not read lose their permits.
		s.completeAll(answer)
		p.want(answer)
		synctest.Sleep(4 * s.silenceTimeout()) // Nobody waits for the permits of the others.
		if n := s.Stats().Stalled; n == 0 || n > minPermits {
			t.Errorf("%d clients were disconnected, want 1 to %d", n, minPermits)
		}
	})
}
