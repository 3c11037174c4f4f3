package loadtest

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/durability"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

func benchConfig(t *testing.T, mix string, addresses ...wire.Address) BenchConfig {
	t.Helper()
	m, err := ParseMix(mix)
	testutil.OK(t, err)
	return BenchConfig{Addresses: addresses, Workers: 3, Pipeline: 4, Persistent: true, Mix: m,
		Duration: 300 * time.Millisecond, DataMin: 100, DataMax: 3000, Sessions: 50, Timeout: time.Minute}
}

func TestBench(t *testing.T) {
	for name, change := range map[string]func(*BenchConfig){
		"pipelined":  func(*BenchConfig) {},
		"one by one": func(c *BenchConfig) { c.Pipeline = 1 },
		"each time":  func(c *BenchConfig) { c.Persistent, c.Pipeline = false, 1 },
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			m := storetest.NewMemory(t)
			a, _ := storetest.Serve(t, m, "")
			b, _ := storetest.Serve(t, m, "")
			cfg := benchConfig(t, "add=3,get=3,have=2,remove=2", a, b)
			change(&cfg)
			r := runBenchUntil(t, cfg, allOpsSucceeded)
			if len(r.Errors) > 0 || r.Total.Errors > 0 || r.Total.Missed > 0 {
				t.Errorf("got errors %v and %d misses, want none", r.Errors, r.Total.Missed)
			}
			var ops, points uint64
			for _, o := range r.Ops {
				ops += o.Good
				l := o.Latency
				if o.Good == 0 || l.P50 <= 0 || l.P50 > l.P90 || l.P90 > l.P99 || l.P99 > l.P999 || l.P999 > l.Max {
					t.Errorf("%s: no responses, or percentiles out of order: %+v", o.Op, o)
				}
			}
			for _, p := range r.Series {
				points += p.Good
			}
			if len(r.Ops) != 4 || ops != r.Total.Good || points == 0 || points > ops {
				t.Errorf("inconsistent counts: %d operations with %d responses, %d in the total, %d in the series",
					len(r.Ops), ops, r.Total.Good, points)
			}
			var out bytes.Buffer
			if err := r.Print(&out); err != nil || !strings.Contains(out.String(), "no errors") {
				t.Errorf("Print: error %v, or the output reports errors: %s", err, &out)
			}
			if b, err := json.Marshal(r); err != nil || !strings.Contains(string(b), `"p99_9"`) {
				t.Errorf("Marshal: error %v, or p99_9 is missing: %s", err, b)
			}
		})
	}
}

// TestBenchRunsRepeatedly checks that a rate-limited Bench can run several times with the same preloaded sessions. It
// also checks that the method Bench.Keep removes all but the requested number of those sessions.
func TestBenchRunsRepeatedly(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := storetest.NewMemory(t)
		a, _ := storetest.Serve(t, m, "")
		cfg := benchConfig(t, "get=1", a)
		cfg.Open, cfg.Addresses, cfg.PreloadTimeout = Servers(cfg.Addresses), nil, time.Hour
		b, err := NewBench(t.Context(), cfg)
		if err != nil || m.Len() != cfg.Sessions {
			t.Fatalf("got %d preloaded sessions and error %v, want %d", m.Len(), err, cfg.Sessions)
		}
		added := 0
		for _, mix := range []string{"add=1,get=1", "get=1", "add=1"} {
			b.Mix, err = ParseMix(mix)
			testutil.OK(t, err)
			b.Rate = 200
			r, err := b.Run(t.Context())
			testutil.OK(t, err)
			most := uint64(b.Rate*b.Duration.Seconds()) + uint64(b.Workers)
			if r.Total.Good == 0 || r.Total.Good > most || r.Total.Errors > 0 || r.Total.Missed > 0 {
				t.Errorf("%s: %+v, errors %v", mix, r.Total, r.Errors)
			}
			if mix == "get=1" && m.Len() != cfg.Sessions+added {
				t.Errorf("the number of sessions changed to %d after %s", m.Len(), mix)
			}
			added = m.Len() - cfg.Sessions
		}
		if err := b.Keep(t.Context(), 7); err != nil || m.Len() != 7+added || b.Sessions != 7 {
			t.Errorf("Keep left %d sessions with error %v, want %d", m.Len(), err, 7+added)
		}
		id, data := b.Session(6)
		if got, err := m.Get(t.Context(), id); err != nil || !bytes.Equal(got, data) {
			t.Errorf("a kept session is missing or changed: %v", err)
		}
	})
}

// TestBenchReallyAdds checks that the number of sessions in the store matches the number of ADDs that the benchmark
// reports.
func TestBenchReallyAdds(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := storetest.NewMemory(t)
		a, _ := storetest.Serve(t, m, "")
		r, err := RunBench(t.Context(), benchConfig(t, "add=1", a))
		testutil.OK(t, err)
		// Allow the store to hold a few more sessions than were reported, because requests in flight at the end of the
		// run are not counted.
		if n := uint64(m.Len()); n < r.Total.Good || n > r.Total.Good+3*4 {
			t.Errorf("%d sessions after %d ADDs", n, r.Total.Good)
		}
	})
}

func TestBenchCountsWhatIsWrong(t *testing.T) {
	for name, tt := range map[string]struct {
		store *storetest.Faulty
		mix   string
		error string
	}{
		"data":       {&storetest.Faulty{Alter: true}, "get=1", "wrong data"},
		"duplicates": {&storetest.Faulty{Deny: true}, "add=1", "MATCHING_SESSION"},
		"failing":    {&storetest.Faulty{Fail: true}, "add=1", "DISCONNECTED"},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			tt.store.Store, tt.store.Every = storetest.NewMemory(t), 20
			a, _ := storetest.Serve(t, tt.store, "")
			r := runBenchUntil(t, benchConfig(t, tt.mix, a), func(r *Result) bool {
				return r.Errors[tt.error] > 0 && r.Total.Good > 0
			})
			if r.Errors[tt.error] == 0 || r.Total.Errors != r.Errors[tt.error] || r.Total.Good == 0 {
				t.Errorf("unexpected result: %d successes, %d errors, by kind %v",
					r.Total.Good, r.Total.Errors, r.Errors)
			}
		})
	}
}

// TestBenchMisses checks that "not found" counts as a successful response and as a miss, not as an error.
func TestBenchMisses(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		a, _ := storetest.Serve(t, &storetest.Faulty{Store: storetest.NewMemory(t), Forget: true, Every: 10}, "")
		r := runBenchUntil(t, benchConfig(t, "get=1", a), func(r *Result) bool {
			return r.Total.Missed > 0 && r.Total.Missed < r.Total.Good
		})
		if r.Total.Missed == 0 || r.Total.Missed >= r.Total.Good || r.Total.Errors != 0 {
			t.Errorf("unexpected result: %+v", r)
		}
	})
}

// TestBenchOutlivesServer checks that a benchmark counts errors while its server is down, and continues when the server
// restarts.
func TestBenchOutlivesServer(t *testing.T) {
	for name, change := range map[string]func(*BenchConfig){
		"pipelined":  func(*BenchConfig) {},
		"one by one": func(c *BenchConfig) { c.Pipeline = 1 },
		"each time":  func(c *BenchConfig) { c.Persistent, c.Pipeline = false, 1 },
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			m := storetest.NewMemory(t)
			a, stop := storetest.Serve(t, m, "")
			at := strings.TrimPrefix(a.String(), "IP:")
			cfg := benchConfig(t, "add=1", a)
			cfg.Duration = time.Hour // the test stops the run by canceling ctx
			change(&cfg)
			var bad atomic.Uint64
			cfg.Live = func(l Live) { bad.Store(l.Errors) }
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			out := make(chan *Result, 1)
			go func() {
				r, err := RunBench(ctx, cfg)
				if err != nil {
					t.Error(err)
				}
				out <- r
			}()
			testutil.Eventually(t, "sessions", func() bool { return m.Len() > 100 })
			stop()
			testutil.Eventually(t, "errors", func() bool { return bad.Load() > 0 })
			before := m.Len()
			storetest.Serve(t, m, at)
			testutil.Eventually(t, "sessions again", func() bool { return m.Len() > before+100 })
			cancel()
			if r := <-out; r.Total.Good < 150 || r.LongestGap <= 0 || len(r.Errors) == 0 {
				t.Errorf("unexpected result: %d successes, longest gap %v s, errors %v",
					r.Total.Good, r.LongestGap, r.Errors)
			}
		})
	}
}

// TestOverTLS checks that benchmarks and ledgers can connect to a server over TLS.
func TestOverTLS(t *testing.T) {
	testutil.Large(t)
	web := httptest.NewTLSServer(nil) // used only for its certificate
	web.Close()
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	at := testutil.Address(t, "TLS:"+free[0])
	l, err := at.WithTLS(&wire.TLS{Config: web.TLS}).Listen(t.Context())
	testutil.OK(t, err)
	s, err := server.New(server.Config{Store: storetest.NewMemory(t)})
	testutil.OK(t, err)
	testutil.Serve(t, l, s)
	at = at.WithTLS(&wire.TLS{Config: web.Client().Transport.(*http.Transport).TLSClientConfig})
	for name, persistent := range map[string]bool{"kept": true, "each time": false} {
		t.Run(name, func(t *testing.T) {
			cfg := benchConfig(t, "add=1,get=1", at)
			cfg.Persistent, cfg.Pipeline = persistent, 1
			r := runBenchUntil(t, cfg, func(r *Result) bool { return r.Total.Good > 0 })
			if len(r.Errors) > 0 || r.Total.Good == 0 {
				t.Errorf("unexpected result: %d successes, errors %v", r.Total.Good, r.Errors)
			}
		})
	}
	ledger, err := durability.NewLedger(durability.LedgerConfig{Addresses: []wire.Address{at},
		RequestTimeout: testutil.Timeout})
	testutil.OK(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- ledger.Run(ctx) }()
	testutil.Eventually(t, "sessions are added", func() bool { return ledger.Counts().Added > 50 })
	stop()
	testutil.OK(t, <-done)
	testutil.OK(t, ledger.Verify(t.Context(), at))
}

// TestBenchWithOneServerDown checks that a benchmark runs even if one of its servers is down from the start.
func TestBenchWithOneServerDown(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		a, _ := storetest.Serve(t, storetest.NewMemory(t), "")
		cfg := benchConfig(t, "get=1", testutil.Address(t, "UNIX:/nobody/listens"), a)
		cfg.Pipeline = 1
		r := runBenchUntil(t, cfg, func(r *Result) bool { return r.Total.Good > 0 && r.Errors["no connection"] > 0 })
		if r.Total.Good == 0 || r.Total.Missed > 0 || r.Errors["no connection"] == 0 {
			t.Errorf("unexpected result: %+v", r)
		}
	})
}

func TestBenchThatCannotStart(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		nobody := testutil.Address(t, "IP:127.0.0.1:1")
		_, err := RunBench(t.Context(), benchConfig(t, "get=1", nobody))
		if err == nil || !strings.Contains(err.Error(), "connect to IP:127.0.0.1:1") {
			t.Errorf("without a server: got %v, want a connection error", err)
		}
		for name, change := range map[string]func(*BenchConfig){
			"no address":  func(c *BenchConfig) { c.Addresses = nil },
			"no workers":  func(c *BenchConfig) { c.Workers = 0 },
			"no pipeline": func(c *BenchConfig) { c.Pipeline = 0 },
			"pipeline":    func(c *BenchConfig) { c.Persistent = false },
			"no duration": func(c *BenchConfig) { c.Duration = 0 },
			"no sessions": func(c *BenchConfig) { c.Sessions = 0 },
			"sizes":       func(c *BenchConfig) { c.DataMin = 0 },
			"no mix":      func(c *BenchConfig) { c.Mix = Mix{} },
			"timeout":     func(c *BenchConfig) { c.Timeout = -1 },
		} {
			cfg := benchConfig(t, "get=1", nobody)
			change(&cfg)
			if _, err := RunBench(t.Context(), cfg); err == nil || strings.Contains(err.Error(), "connect to IP:") {
				t.Errorf("%s: got %v, want a configuration error", name, err)
			}
		}
	})
}

// TestBenchOfRecords checks that a benchmark can load, store and erase records of any size, in every connection mode.
func TestBenchOfRecords(t *testing.T) {
	for name, change := range map[string]func(*BenchConfig){
		"pipelined":  func(*BenchConfig) {},
		"one by one": func(c *BenchConfig) { c.Pipeline = 1 },
		"each time":  func(c *BenchConfig) { c.Persistent, c.Pipeline = false, 1 },
		"stores":     func(c *BenchConfig) { c.Open, c.Pipeline = EachTime(c.Addresses), 1 },
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			m := storetest.NewMemory(t)
			a, _ := storetest.Serve(t, m, "")
			cfg := benchConfig(t, "load=5,store=3,erase=2", a)
			cfg.DataMin, cfg.DataMax, cfg.Sessions = 1, wire.MaxValue, 5
			change(&cfg)
			r := runBenchUntil(t, cfg, func(r *Result) bool { return len(r.Ops) == 3 && r.Total.Missed > 0 })
			if len(r.Errors) > 0 || m.Len() > cfg.Sessions*2 {
				t.Errorf("errors: %v, %d records", r.Errors, m.Len())
			}
		})
	}
}

func TestParseMix(t *testing.T) {
	m, err := ParseMix("add=10, GET=90")
	if err != nil || m.String() != "add=10,get=90" {
		t.Errorf("ParseMix returned the wrong result: %v, %v", m, err)
	}
	if m, err := ParseMix("erase=1,load=2"); err != nil || m.String() != "load=2,erase=1" {
		t.Errorf("ParseMix returned the wrong result: %v, %v", m, err)
	}
	var picked Mix
	for r := range uint64(1000) {
		picked[m.pick(r)]++
	}
	if picked != (Mix{100, 900}) {
		t.Errorf("picked %v, want 100 ADDs and 900 GETs", picked)
	}
	for _, bad := range []string{
		"", "add", "put=1", "clear=1", "add=-1", "add=x", "add=0", "get=90,remove=10", "add=9999999",
	} {
		if _, err := ParseMix(bad); err == nil {
			t.Errorf("ParseMix(%q) succeeded, want an error", bad)
		}
	}
}

func TestFifo(t *testing.T) {
	var f fifo
	for n := range uint64(maxFifo + 10) {
		f.push(n)
	}
	for n := range uint64(maxFifo) {
		if got, ok := f.pop(); !ok || got != n+10 {
			t.Fatalf("popped %d, %v, want %d", got, ok, n+10)
		}
	}
	if _, ok := f.pop(); ok {
		t.Error("pop succeeded on an empty queue")
	}
}
