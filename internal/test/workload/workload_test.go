package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/lincheck"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// runOn starts the servers of each store, and runs the named workload against them for the duration d. It returns the
// first failure message for each consistency rule that was violated. It stops early on a violation of the rule that the
// parameter want names.
func runOn(t *testing.T, name string, d time.Duration, want string, stores ...*store.Memory) map[string]string {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var mu sync.Mutex
	failures := map[string]string{}
	cfg := Config{Seed: 1, Timeout: time.Second, Pause: time.Millisecond, Results: new(Results),
		Fail: func(rule, format string, args ...any) {
			mu.Lock()
			defer mu.Unlock()
			failures[rule] = cmp.Or(failures[rule], fmt.Sprintf(format, args...))
			if rule == want {
				cancel()
			}
		}}
	network := testutil.NetworkOf(t)
	serve := func(run func(net.Listener) error) (dial func(context.Context) (net.Conn, error)) {
		l, err := network.Listen("127.0.0.1:0")
		testutil.OK(t, err)
		go run(l)
		return func(ctx context.Context) (net.Conn, error) { return network.Dial(ctx, l.Addr().String()) }
	}
	for i, records := range stores {
		defer records.Close()
		s, err := resp.New(resp.Config{Store: records, AllowFlush: true})
		testutil.OK(t, err)
		defer s.Close()
		m, err := memcache.New(memcache.Config{Store: records})
		testutil.OK(t, err)
		defer m.Close()
		cfg.Endpoints = append(cfg.Endpoints,
			Endpoint{Name: fmt.Sprint("n", i), Dial: serve(s.Serve), DialMemcached: serve(m.Serve)})
	}
	Run(ctx, cfg, name)
	testutil.OK(t, cfg.Results.Verdicts.Err())
	if cfg.Results.Checked(name) == 0 {
		t.Error("no round was checked")
	}
	return failures
}

func TestOneStorePasses(t *testing.T) {
	testutil.LargeButRaced(t)
	for _, name := range Names() {
		testutil.RunBubble(t, name, func(t *testing.T) {
			records, d := store.NewMemory(0), 50*time.Millisecond
			if name == Starvation {
				d = 0 // Run only one round: this workload's Lua scripts are slow even on a fake clock.
			}
			if failures := runOn(t, name, d, "", records, records); len(failures) > 0 {
				t.Error(failures)
			}
		})
	}
}

// TestSplitBrainFails checks that the consistency workloads report a violation when they run against two independent
// stores, as in a split brain.
func TestSplitBrainFails(t *testing.T) {
	for name, rule := range map[string]string{
		"noop": StaleResponse, "flush": OldLevel, "append": NotSerializable, "queue": NotOnce,
		"seat": Phantom, "dbsize": Phantom, "rename": Phantom, "pipeline": OutOfOrder, "backlog": NotOnce,
		"messages": LostMessage, "tracking": StaleCache, "reads": StaleResponse, "handover": StaleResponse,
		"lookups": StaleResponse, "scan": Phantom, Bulk: StaleResponse, "longread": StaleResponse,
		Staged: StaleResponse, "expiring": StaleResponse,
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			failures := runOn(t, name, 10*time.Second, rule, store.NewMemory(0), store.NewMemory(0))
			if failures[rule] == "" {
				t.Errorf("failures %v, want %q", failures, rule)
			}
		})
	}
}

var errTimeout = errors.New("timeout")

// parseTxn builds a transaction for a test history. It starts at the given time and returns 2 ns later. text lists its
// operations: "0+a=1" appends "a" to list 0 and gets the new length 1, and "0=ab" reads the elements "a" and "b" from
// list 0.
func parseTxn(call time.Duration, text string, err error) txn {
	t := txn{Span: lincheck.Span{Call: call, Ret: call + 2}, err: err}
	for field := range strings.FieldsSeq(text) {
		request, response, _ := strings.Cut(field, "=")
		op, r := listOp{int(request[0] - '0'), strings.TrimPrefix(request[1:], "+")}, reply{text: response}
		for _, value := range response {
			r.items = append(r.items, reply{text: string(value)})
		}
		t.ops, t.replies = append(t.ops, op), append(t.replies, r)
	}
	return t
}

func TestCheckAppends(t *testing.T) {
	ok := func(call time.Duration, text string) txn { return parseTxn(call, text, nil) }
	for _, c := range []struct {
		name    string
		history []txn
		final   string
		want    string
	}{
		{"serial", []txn{ok(0, "0+a=1 1+b=1"), ok(5, "0=a 1+c=2 1=bc")}, "0=a 1=bc", lincheck.OK},
		{"concurrent read", []txn{ok(0, "0+a=1"), ok(1, "0=")}, "0=a", lincheck.OK},
		{"late commit", []txn{parseTxn(0, "0+a", errTimeout), ok(5, "0=")}, "0=a", lincheck.OK},
		{"no commit", []txn{parseTxn(0, "0+a", errTimeout)}, "0=", lincheck.OK},
		{"stale read", []txn{ok(0, "0+a=1"), ok(5, "0=")}, "0=a", NotSerializable},
		{"fractured read", []txn{ok(0, "0+a=1 1+b=1"), ok(1, "0=a 1=")}, "0=a 1=b", NotSerializable},
		{"write skew", []txn{ok(0, "0= 1+a=1"), ok(1, "1= 0+b=1")}, "0=b 1=a", NotSerializable},
		{"lost append", []txn{ok(0, "0+a=1")}, "0=", NotSerializable},
		{"wrong length", []txn{ok(0, "0+a=2")}, "0=a", NotSerializable},
		{"value from nowhere", nil, "0=a", NotSerializable},
		{"half a commit", []txn{parseTxn(0, "0+a 1+b", errTimeout)}, "0=a 1=", NotSerializable},
		{"applied twice", []txn{ok(0, "0+a=2")}, "0=aa", WrongOutcome},
		{"refused but applied", []txn{parseTxn(0, "0+a", errFull)}, "0=a", WrongOutcome},
	} {
		if got := checkAppends(append(c.history, ok(10, c.final))); got != c.want {
			t.Errorf("%s: verdict %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCheckBacklog(t *testing.T) {
	var jobs []string
	for i := range backlogJobs {
		jobs = append(jobs, job(i))
	}
	for _, c := range []struct {
		name            string
		queue, archived []string
		ok              bool
	}{
		{"archive in any order", jobs[2:], []string{job(1), job(0)}, true},
		{"lost", jobs[2:], jobs[:1], false},
		{"in both collections", jobs[2:], jobs[:3], false},
		{"one lost and one doubled", jobs[2:], []string{job(0), job(0)}, false},
		{"queue out of order", append([]string{job(1), job(0)}, jobs[2:]...), nil, false},
	} {
		if _, err := checkBacklog(c.queue, c.archived); (err == nil) != c.ok {
			t.Errorf("%s: got the error %v", c.name, err)
		}
	}
}

func TestCheckMessages(t *testing.T) {
	published := map[string]error{"a": nil, "b": nil, "d": errTimeout, "r": errFull}
	for _, c := range []struct{ name, first, second, want string }{
		{"all received", "a b end", "a b end", ""},
		{"in doubt and received", "a d b end", "a d b", ""},
		{"disconnected", "a", "", ""},
		{"lost by all", "a end", "a end", LostMessage},
		{"in doubt and lost by one", "a d b", "a b", LostMessage},
		{"another order", "a b", "b a", LostMessage},
		{"twice", "a a", "a a", WrongOutcome},
		{"refused", "r", "", WrongOutcome},
		{"older than the subscription", "early", "", EarlyMessage},
	} {
		received := [][]string{strings.Fields(c.first), strings.Fields(c.second)}
		if got, err := checkMessages(published, received); got != c.want {
			t.Errorf("%s: rule %q (%v), want %q", c.name, got, err, c.want)
		}
	}
}

func TestLedger(t *testing.T) {
	for _, c := range []struct {
		name      string
		lastPush  error
		delivered string
		inDoubt   int
		want      string
	}{
		{"all delivered", nil, "012345", 0, ""},
		{"lost", nil, "01234", 0, NotOnce},
		{"lost by a pop in doubt", nil, "01234", 1, ""},
		{"more lost than in doubt", nil, "0123", 1, NotOnce},
		{"push in doubt", errTimeout, "01234", 0, ""},
		{"delivered twice", nil, "0123455", 1, NotOnce},
		{"refused but delivered", errFull, "012345", 0, WrongOutcome},
	} {
		l := ledger{pushed: make([]error, queueItems), delivered: strings.Split(c.delivered, ""), inDoubt: c.inDoubt}
		l.pushed[queueItems-1] = c.lastPush
		if got, err := l.check(); got != c.want {
			t.Errorf("%s: rule %q (%v), want %q", c.name, got, err, c.want)
		}
	}
}
