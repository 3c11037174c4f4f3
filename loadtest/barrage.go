package loadtest

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// DefaultMargin is the time around a session's expiry in which a barrage accepts either answer: servers of one cluster
// drop a session within a second, and their clocks may differ a little.
const DefaultMargin = time.Second

// A BarrageConfig says what to check and how hard. Zero values are errors, except where a default is named.
type BarrageConfig struct {
	// Open gives each worker the store that it checks. A store that is an io.Closer is closed in the end. Servers and
	// EachTime are two ways to make this function.
	Open func(worker int) (Store, error)
	// State has shared state checked in the place of sessions: what is said of these then holds for records. Stores
	// must be [store.Records].
	State bool
	// Workers is how many workers check at the same time, each with Sessions of its own. Default 1.
	Workers  int
	Sessions int
	// Ops is the number of operations, of all workers together.
	Ops uint64
	// DataMin and DataMax are the least and the greatest size of a session's data, in bytes.
	DataMin, DataMax int
	// Timeout is the timeout of sessions, give or take up to TimeoutVar.
	Timeout, TimeoutVar time.Duration
	// MinTimeout is what the server raises shorter timeouts of sessions to, 0 if it does not.
	MinTimeout time.Duration
	// RequestTimeout is the longest wait for one answer. Default: DefaultRequestTimeout.
	RequestTimeout time.Duration
	// Margin is the time around a session's expiry in which either answer is right. Default: DefaultMargin.
	Margin time.Duration
	// Progress is the number of operations between two lines on Out, 0 for no lines.
	Progress uint64
	Out      io.Writer
}

// Servers connects each worker to one of several addresses in turn. Workers keep their connections.
func Servers(addresses []wire.Address) func(worker int) (Store, error) {
	return func(worker int) (Store, error) {
		a := addresses[worker%len(addresses)]
		return client.At(a, client.WithDialer(a.Dial)) // whoever listens there: nothing of what is sent is secret
	}
}

// EachTime opens a connection for every request. Before the first request it makes sure that a server accepts
// connections.
func EachTime(addresses []wire.Address) func(worker int) (Store, error) {
	return func(worker int) (Store, error) {
		a := addresses[worker%len(addresses)]
		_, err := reachableAddresses(context.Background(), []wire.Address{a})
		return newOneShot([]wire.Address{a}, 0), err
	}
}

// A BarrageResult counts the requests and their answers.
type BarrageResult struct {
	Ops     uint64
	Elapsed time.Duration
	// Answers by operation. Yes: added, or the session is there. No: refused, or the session is not there.
	Yes, No [wire.ClientOps]uint64
}

// String is a summary for people.
func (r BarrageResult) String() string {
	rate := float64(r.Ops) / max(r.Elapsed.Seconds(), 1e-9)
	s := fmt.Sprintf("%d operations in %v (%.0f a second)", r.Ops, r.Elapsed.Round(time.Millisecond), rate)
	words := [...][2]string{
		store.Add: {"added", "refused"}, store.Get: {"found", "absent"},
		store.Remove: {"removed", "absent"}, store.Have: {"there", "absent"},
		store.Load: {"found", "absent"}, store.Put: {"stored", "refused"}, store.Erase: {"erased", "refused"},
	}
	for op, word := range words {
		if r.Yes[op]+r.No[op] > 0 {
			s += fmt.Sprintf("\n  %-7s %8d %s, %d %s", wire.OpAt(op), r.Yes[op], word[0], r.No[op], word[1])
		}
	}
	return s
}

// RunBarrage checks until all operations are done, an answer is wrong or missing (the error is a *WrongAnswer), or ctx
// is done. The result tells how far it got.
func RunBarrage(ctx context.Context, cfg BarrageConfig) (BarrageResult, error) {
	cfg.Workers = max(cfg.Workers, 1)
	if cfg.RequestTimeout <= 0 {
		cfg.RequestTimeout = DefaultRequestTimeout
	}
	if cfg.Margin <= 0 {
		cfg.Margin = DefaultMargin
	}
	if cfg.Sessions < 1 {
		return BarrageResult{}, fmt.Errorf("%d sessions: a barrage needs one at least", cfg.Sessions)
	}
	if cfg.TimeoutVar < 0 || cfg.Timeout < 0 || cfg.Timeout+cfg.TimeoutVar > wire.MaxTimeout {
		return BarrageResult{}, fmt.Errorf(
			"timeout %v and variation %v: they may not be negative, and together not over %v",
			cfg.Timeout, cfg.TimeoutVar, wire.MaxTimeout)
	}
	b := &barrage{cfg: cfg}
	ctx, b.stop = context.WithCancelCause(ctx)
	defer b.stop(nil)
	workers := make([]*checker, cfg.Workers)
	for i := range workers {
		w, err := b.newChecker(i)
		if err != nil {
			return BarrageResult{}, err
		}
		defer closeStore(w.store)
		workers[i] = w
	}
	start := time.Now()
	var wg sync.WaitGroup
	for _, w := range workers {
		wg.Go(func() { w.run(ctx) })
	}
	wg.Wait()
	result := BarrageResult{Elapsed: time.Since(start)}
	for _, w := range workers {
		for op := range result.Yes {
			result.Yes[op] += w.yes[op]
			result.No[op] += w.no[op]
			result.Ops += w.yes[op] + w.no[op]
		}
	}
	return result, context.Cause(ctx)
}

type barrage struct {
	cfg     BarrageConfig
	stop    context.CancelCauseFunc
	started atomic.Uint64 // operations begun
	live    atomic.Int64  // sessions that are there, as far as is known
	out     sync.Mutex
}

// A checker is a worker, with what it knows of its sessions.
type checker struct {
	*barrage
	worker    int
	store     Store
	corpus    *corpus
	rng       *rand.Rand
	sessions  []model
	number    uint64 // of the operation under way
	generated uint64 // how many sessions' data it has made
	yes, no   [wire.ClientOps]uint64
}

func (b *barrage) newChecker(worker int) (*checker, error) {
	most := wire.MaxAddData
	if b.cfg.State {
		most = wire.MaxValue
	}
	c, err := newCorpus(b.cfg.DataMin, b.cfg.DataMax, most)
	if err != nil {
		return nil, err
	}
	s, err := b.cfg.Open(worker)
	if err != nil {
		return nil, err
	}
	w := &checker{barrage: b, worker: worker, store: s, corpus: c,
		rng: rand.New(rand.NewPCG(c.seed, uint64(worker))), sessions: make([]model, b.cfg.Sessions)}
	for i := range w.sessions {
		w.sessions[i].id = c.id(nil, uint64(i))
		if b.cfg.State { // keys of all lengths
			w.sessions[i].id = append(w.sessions[i].id, c.text[:w.rng.IntN(wire.MaxKey-idLen+1)]...)
		}
	}
	return w, nil
}

func (w *checker) run(ctx context.Context) {
	if w.cfg.State {
		defer w.eraseAll()
	}
	for ctx.Err() == nil {
		w.number = w.started.Add(1)
		if w.number > w.cfg.Ops {
			return
		}
		if err := w.step(ctx); err != nil {
			if ctx.Err() == nil {
				w.stop(err)
			}
			return
		}
		if w.cfg.Progress > 0 && w.number%w.cfg.Progress == 0 {
			what := "sessions"
			if w.cfg.State {
				what = "records"
			}
			w.out.Lock()
			fmt.Fprintf(w.cfg.Out, "%d operations, %d %s\n", w.number, max(0, w.live.Load()), what)
			w.out.Unlock()
		}
	}
}

// eraseAll erases the worker's records, some of which never expire. It gives up if none can be erased for as long as a
// request may take.
func (w *checker) eraseAll() {
	for _, m := range w.sessions {
		ctx, cancel := context.WithTimeout(context.Background(), w.cfg.RequestTimeout)
		r := &store.Request{Op: store.Erase, ID: m.id}
		var wait backoff
		for outcomeOf(store.Do(ctx, w.store, r).Err) != responded && ctx.Err() == nil {
			wait.sleep(ctx)
		}
		cancel()
		if ctx.Err() == context.DeadlineExceeded {
			return
		}
	}
}

// one makes one request and checks the answer.
func (w *checker) step(ctx context.Context) error {
	m := &w.sessions[w.rng.IntN(len(w.sessions))]
	r := w.randomRequest(m)
	x := exchange{number: w.number, Request: r, timeout: r.Timeout, margin: w.cfg.Margin, sent: time.Now()}
	if r.Op == store.Add {
		x.timeout = max(r.Timeout, w.cfg.MinTimeout)
	}
	reqCtx, cancel := context.WithTimeout(ctx, w.cfg.RequestTimeout)
	x.result = store.Do(reqCtx, w.store, r)
	cancel()
	x.received = time.Now()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	was, err := m.present, x.result.Err
	if wrong := m.check(x); wrong != nil {
		wrong.Number, wrong.Worker, wrong.Op, wrong.ID, wrong.Err =
			w.number, w.worker, wire.OpAt(int(r.Op)), shortID(m.id), err
		return wrong
	}
	switch {
	case m.present && !was:
		w.live.Add(1)
	case was && !m.present:
		w.live.Add(-1)
	}
	if err == nil {
		w.yes[r.Op]++
	} else {
		w.no[r.Op]++
	}
	return nil
}

// draw makes up a request about a session or a record.
func (w *checker) randomRequest(m *model) *store.Request {
	r := &store.Request{Op: store.Op(w.rng.IntN(wire.UserOps)), ID: m.id}
	if w.cfg.State {
		r.Op = store.Load + store.Op(w.rng.IntN(3))
	}
	if r.Op == store.Add || r.Op == store.Put {
		w.generated++
		r.Data, r.Timeout = w.corpus.data(w.generated), w.timeout()
	}
	if w.cfg.State {
		w.randomizeRecordOptions(r, m)
	}
	return r
}

// terms draws what only requests about records have.
func (w *checker) randomizeRecordOptions(r *store.Request, m *model) {
	if r.Op == store.Load {
		r.Brief = w.rng.IntN(4) == 0
		return
	}
	r.If.If = wire.If(w.rng.IntN(4))
	if r.If.If == wire.IfVersion {
		r.If.Version = m.record.Version - w.rng.Uint64N(4)/3 // or one that the record does not have
	}
	if r.Op == store.Erase {
		return
	}
	r.Flags = w.rng.Uint32()
	never := w.rng.IntN(4) == 0
	if r.KeepExpiry = r.If.If >= wire.IfPresent && w.rng.IntN(4) == 0; r.KeepExpiry {
		r.Timeout, never = time.Until(m.latestExpiry), m.noExpiry
	}
	if r.Timeout = max(r.Timeout, time.Millisecond); never {
		r.Timeout = 0
	}
}

// timeout draws a timeout, in the whole milliseconds of the protocol.
func (w *checker) timeout() time.Duration {
	span := 2*w.cfg.TimeoutVar.Milliseconds() + 1
	return max(0, w.cfg.Timeout+time.Duration(w.rng.Int64N(span)-span/2)*time.Millisecond)
}
