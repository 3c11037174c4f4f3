package workload

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/test/lincheck"
)

// These constants name the kinds of violation that a workload can report.
const (
	StaleResponse   = "stale response"   // a command missed a write that was acknowledged before it was sent
	NotSerializable = "not serializable" // transactions have no serial order that agrees with real time
	WrongOutcome    = "wrong outcome"    // a write was applied twice, or was applied although it was refused
	OldLevel        = "old level"        // a node behaved as if its store lacked a feature
	NotOnce         = "not exactly once" // a queue item was lost or delivered twice
	Phantom         = "phantom"          // KEYS, SCAN or DBSIZE returned a set of keys that was not current
	CannotDrain     = "cannot drain"     // a command that shrinks a value was refused for lack of space
	OutOfOrder      = "out of order"     // pipelined commands took effect in another order
	Starved         = "starved"          // a script never finished while other clients wrote its key
	LostMessage     = "lost message"     // a connected subscriber missed a message, or got messages in another order
	EarlyMessage    = "early message"    // a message arrived before its writes, or was older than the subscription
	StaleCache      = "stale cache"      // a client that tracks a key was not told that the key had changed
	ClientHadGone   = "client had gone"  // a command started after an outage, although its client had gone
	WrongTime       = "wrong time"       // a command saw a time from before its execution
	Revived         = "revived"          // a key existed again after a client had seen it expired
	UnexpectedError = "unexpected error" // an error response that no fault explains
)

// Starvation is the name of the only workload that checks liveness. Run it only while the cluster has no faults.
const Starvation = "starvation"

// UsesPages reports whether the collections of the named workload are large enough to be stored in pages.
func UsesPages(name string) bool { return name == "backlog" || name == "lookups" }

// HasLargeCommits reports whether the named workload commits more than a kilobyte at a time.
func HasLargeCommits(name string) bool {
	return UsesPages(name) || name == "scan" || name == "expiring" || name == Staged
}

// rounds maps the name of each workload to the function that runs one round of it. The function reports whether it got
// enough responses to check anything.
var rounds = map[string]func(*client) bool{
	"noop":     noopRound,
	"handover": handoverRound,
	"reads":    readsRound,
	"flush":    flushRound,
	"append":   appendRound,
	"queue":    queueRound,
	"backlog":  backlogRound,
	"lookups":  lookupsRound,
	"scan":     scanRound,
	Bulk:       bulkRound,
	"longread": longReadRound,
	"expiring": expiringRound,
	Staged:     stagedRound,
	"drain":    drainRound,
	"seat":     seatRound,
	"dbsize":   dbsizeRound,
	"rename":   renameRound,
	"pipeline": pipelineRound,
	"messages": messagesRound,
	"tracking": trackingRound,
	"waiting":  waitingRound,
	Starvation: starvationRound,
}

// Names returns the names of all workloads, sorted.
func Names() []string { return slices.Sorted(maps.Keys(rounds)) }

// WithoutStarvation returns names without the [Starvation] workload, which is the only workload that cannot run while
// faults are being injected.
func WithoutStarvation(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == Starvation })
}

// An Endpoint is the Redis listener of a node or a proxy.
type Endpoint struct {
	Name string
	Dial func(context.Context) (net.Conn, error)
	// DialMemcached, if not nil, connects to the memcached listener of the same server.
	DialMemcached func(context.Context) (net.Conn, error)
}

// A Config describes the cluster under test and the pace of its clients.
type Config struct {
	Seed uint64
	// Endpoints lists the servers to test; at least two are required. No fault may freeze the first server or delay its
	// connections (see waiting.go).
	Endpoints []Endpoint
	Timeout   time.Duration // how long a client waits for a response; at least twice the servers' timeout
	Pause     time.Duration // the mean time that a client sleeps between two requests
	Gate      sync.Locker   // Gate, if not nil, is locked for the duration of each request.
	Results   *Results
	// PopsAreCertain is true if the injected faults always let a server learn whether a blocking pop was committed. A
	// lost item is then a failure even after an INDOUBT reply.
	PopsAreCertain bool

	// Fail is called for each consistency violation that a workload detects, possibly by several goroutines at once.
	Fail func(rule, format string, args ...any)
}

// Results collects statistics from any number of workload runs. It counts the outcomes of the linearizability checks,
// and the test rounds that got enough responses to be checked. The zero value is ready to use, and it is safe for
// concurrent use.
type Results struct {
	Verdicts lincheck.Tally

	mu sync.Mutex
	// checked counts, by workload name, the test rounds that got enough responses for a consistency check.
	checked map[string]int
}

func (r *Results) count(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checked == nil {
		r.checked = map[string]int{}
	}
	r.checked[name]++
}

// Checked returns how many times the named workload got enough responses from the cluster to check them for
// consistency.
func (r *Results) Checked(name string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checked[name]
}

// String returns a summary for a test's log. It includes how many times each workload completed a consistency check.
func (r *Results) String() string {
	var counts []string
	for _, name := range Names() {
		counts = append(counts, fmt.Sprint(name, " ", r.Checked(name)))
	}
	return fmt.Sprintf("%v; Redis rounds checked: %s", &r.Verdicts, strings.Join(counts, ", "))
}

// Run runs the named workloads concurrently, each for at least one round and until ctx ends. Cancel ctx only after the
// cluster has recovered from its faults, because the last rounds still need responses. Run a workload only once per
// cluster.
func Run(ctx context.Context, cfg Config, names ...string) {
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			c := &client{Config: &cfg, ctx: ctx, rng: rand.New(rand.NewPCG(cfg.Seed, uint64(i)))}
			for round := 0; round == 0 || ctx.Err() == nil; round++ {
				c.key, c.home = fmt.Sprint(name, ":", round), c.anywhere()
				if rounds[name](c) {
					cfg.Results.count(name)
				}
				c.pause()
			}
		})
	}
	wg.Wait()
}

// A client is one simulated Redis client, which runs in its own goroutine during one round of a workload.
type client struct {
	*Config
	ctx context.Context
	rng *rand.Rand
	key string // the Redis key, or key prefix, that the current round of the workload uses
	// home is the server to which the clients send most of their requests. Concurrent requests then often meet on one
	// server, which tests how it batches them.
	home Endpoint
	db   int
}

func (c *client) anywhere() Endpoint { return c.Endpoints[c.rng.IntN(len(c.Endpoints))] }

// pagedDatabase picks the database for a round with large collections. The encodings of databases and their pages
// change at 16 and 32, so it picks from both sides of these numbers.
func (c *client) pagedDatabase() int {
	databases := []int{0, 15, 16, 31, 32, 63}
	return databases[c.rng.IntN(len(databases))]
}

// nearby picks the server for a request: c.home half of the time, and otherwise a random one. Favoring one server makes
// concurrent requests meet there.
func (c *client) nearby() Endpoint {
	if c.rng.IntN(2) == 0 {
		return c.home
	}
	return c.anywhere()
}

func (c *client) pause() { time.Sleep(c.Pause/2 + time.Duration(c.rng.Int64N(int64(c.Pause)))) }

// spawn calls f concurrently on n copies of client c, passing each copy's index. It returns a function that waits for
// all the calls to return.
func (c *client) spawn(n int, f func(c *client, i int)) (wait func()) {
	var wg sync.WaitGroup
	for i := range n {
		child := *c
		child.rng = rand.New(rand.NewPCG(c.rng.Uint64(), 0))
		wg.Go(func() { f(&child, i) })
	}
	return wg.Wait
}

// repeat starts n concurrent clients, each of which calls f in a loop until the returned function stop is called. Each
// client calls f at least once.
func (c *client) repeat(n int, f func(*client)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	wait := c.spawn(n, func(c *client, _ int) {
		for again := true; again; again = ctx.Err() == nil {
			f(c)
			c.pause()
		}
	})
	return func() {
		cancel()
		wait()
	}
}

// finalRead runs read-only commands to verify the result of a workload round. It retries on random endpoints until one
// responds. If the test run has ended and the retries still fail, finalRead records an inconclusive verdict and returns
// false.
func (c *client) finalRead(commands ...command) (r reply, ok bool) {
	for tries := 0; tries < 10*len(c.Endpoints); c.pause() {
		r, err := c.do(c.anywhere(), commands...)
		if err == nil {
			return r, true
		}
		if c.ctx.Err() != nil {
			tries++
		}
	}
	c.Results.Verdicts.Count(lincheck.Unknown)
	return reply{}, false
}
