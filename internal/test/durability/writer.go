package durability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// Run writes sessions until ctx is done, and then returns nil. If a response is wrong, Run returns a *Violations error
// immediately. A missing response is not an error. Run may be called again, and continues with the sessions already
// recorded.
func (l *Ledger) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var clients []*client.Client
	for _, a := range l.cfg.Addresses {
		c, err := loadgen.NewClient(a, l.cfg.RequestTimeout)
		if err != nil {
			return err
		}
		defer c.Close()
		clients = append(clients, c)
	}
	l.gap.Start()
	var wg sync.WaitGroup
	for i := range l.cfg.Writers {
		w := &writer{Ledger: l, stop: cancel, clients: clients, at: i,
			rng: rand.New(rand.NewPCG(l.cfg.Seed, uint64(i)))}
		wg.Go(func() { w.run(ctx) })
	}
	<-ctx.Done()
	l.gap.End()
	wg.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return violations(l.wrong)
}

// A writer is one worker of Ledger.Run. No other writer uses its sessions.
type writer struct {
	*Ledger
	stop    context.CancelFunc
	clients []*client.Client
	at      int // index of the client in use, modulo len(clients)
	rng     *rand.Rand
	present []int // present holds the numbers of this writer's sessions that exist.
	gone    []int // gone identifies, by number, up to maxGone sessions that this writer has removed.
	wait    loadgen.Backoff
}

// maxGone is how many removed sessions a writer remembers, in order to check that they stay absent.
const maxGone = 256

func (w *writer) run(ctx context.Context) {
	for ; ctx.Err() == nil; w.pause(ctx) {
		switch r := w.rng.IntN(100); {
		case len(w.present) == 0 || r >= percentRemove+percentDuplicateAdd+percentGet:
			w.add(ctx)
		case r < percentRemove:
			w.remove(ctx)
		case r < percentRemove+percentDuplicateAdd:
			w.addDuplicate(ctx)
		default:
			w.get(ctx)
		}
	}
}

func (w *writer) pause(ctx context.Context) {
	if w.cfg.Pause > 0 {
		select {
		case <-time.After(w.cfg.Pause):
		case <-ctx.Done():
		}
	}
}

func (w *writer) add(ctx context.Context) {
	n := w.newEntry()
	sent := time.Now()
	_, err := w.call(ctx, wire.OpAdd, n)
	e := entry{added: sent.UnixMilli()}
	switch loadgen.OutcomeOf(err) {
	case loadgen.Unknown:
		e.state = maybeAdded
		w.set(n, e, countUnknown(err))
	case loadgen.NeverSent:
		w.set(n, e, countUnknown(err))
	case loadgen.Responded:
		if err != nil {
			w.violation(n, "the first ADD of a new session returned %s, not OK", loadgen.ResponseName(err))
			return
		}
		e.state = added
		w.set(n, e, func(c *Counts) { c.Added++ })
		w.present = append(w.present, n)
	}
}

func (w *writer) remove(ctx context.Context) {
	i := w.rng.IntN(len(w.present))
	n := w.present[i]
	w.present[i] = w.present[len(w.present)-1]
	w.present = w.present[:len(w.present)-1]
	e := w.entry(n)
	_, err := w.call(ctx, wire.OpRemove, n)
	switch loadgen.OutcomeOf(err) {
	case loadgen.Unknown:
		e.state = maybeRemoved
		w.set(n, e, countUnknown(err))
	case loadgen.NeverSent:
		w.set(n, e, countUnknown(err))
		w.present = append(w.present, n)
	case loadgen.Responded:
		switch {
		case err == nil:
		case !errors.Is(err, wire.NotOK):
			w.violation(n, "REMOVE returned %s", loadgen.ResponseName(err))
		case w.mustExist(e, time.Now()):
			w.violation(n, "an acknowledged session is gone: REMOVE returned %s", loadgen.ResponseName(err))
		}
		e.state = removed
		w.set(n, e, func(c *Counts) { c.Removed++ })
		if len(w.gone) < maxGone {
			w.gone = append(w.gone, n)
		} else {
			w.gone[w.rng.IntN(maxGone)] = n
		}
	}
}

// addDuplicate adds an existing session again, and checks that the server refuses it.
func (w *writer) addDuplicate(ctx context.Context) {
	n := w.present[w.rng.IntN(len(w.present))]
	if !w.mustExist(w.entry(n), time.Now().Add(w.cfg.RequestTimeout)) {
		return
	}
	_, err := w.call(ctx, wire.OpAdd, n)
	wrong := wrongSecondAdd(err)
	switch {
	case loadgen.OutcomeOf(err) != loadgen.Responded:
		w.count(countUnknown(err))
	case wrong != "":
		w.violation(n, "%s", wrong)
	default:
		w.count(func(c *Counts) { c.Checked++ })
	}
}

// wrongSecondAdd checks err, the response to an ADD of a session that already exists. It returns a description of what
// is wrong, or "" if the response is correct.
func wrongSecondAdd(err error) string {
	if errors.Is(err, wire.MatchingSession) {
		return ""
	}
	return "a second ADD of an acknowledged session returned " + loadgen.ResponseName(err) + ", not MATCHING_SESSION"
}

// get reads a random existing or removed session, and checks the response.
func (w *writer) get(ctx context.Context) {
	if w.cfg.StaleReads {
		return
	}
	from := w.present
	if len(w.gone) > 0 && w.rng.IntN(3) == 0 {
		from = w.gone
	}
	n := from[w.rng.IntN(len(from))]
	data, err := w.call(ctx, wire.OpGet, n)
	if loadgen.OutcomeOf(err) != loadgen.Responded {
		return // a GET changes nothing, so a missing response can be ignored
	}
	if wrong := w.wrongGet(n, w.entry(n), data, err); wrong != "" {
		w.violation(n, "%s", wrong)
		return
	}
	w.count(func(c *Counts) { c.Checked++ })
}

// wrongGet checks the response (data and err) to a GET of session number n. The entry e holds the session's expected
// state. wrongGet describes the mismatch, or returns "" if the response is correct.
func (l *Ledger) wrongGet(n int, e entry, data []byte, err error) string {
	there := err == nil
	switch {
	case !there && !errors.Is(err, wire.NotOK):
		return "GET returned " + loadgen.ResponseName(err)
	case !there && e.state == added && l.mustExist(e, time.Now()):
		return "an acknowledged session is gone"
	case there && e.state == removed:
		return "a session still exists after its REMOVE was acknowledged"
	case there && e.state == added && l.expired(e, time.Now()):
		return "a session still exists after its expiry"
	case there && e.state == unsent:
		return "a session exists that was never added"
	case there:
		if d := loadgen.DescribeDiff(data, l.corpus.Data(uint64(n))); d != "" {
			return "a session has the wrong data: " + d
		}
	}
	return ""
}

// call sends the operation op for session number n to the current server. If there is no response, it pauses
// and switches to the next server for the following request.
func (w *writer) call(ctx context.Context, op wire.Op, n int) ([]byte, error) {
	id, data := w.corpus.ID(nil, uint64(n)), w.corpus.Data(uint64(n))
	data, err := request(ctx, w.clients[w.at%len(w.clients)], op, id, data, w.cfg.Timeout)
	if loadgen.OutcomeOf(err) == loadgen.Responded {
		w.gap.RecordSuccess(time.Since(w.gap.Origin))
		w.wait = 0
		return data, err
	}
	w.at++
	w.wait.Sleep(ctx)
	return data, err
}

func (l *Ledger) count(count func(*Counts)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	count(&l.counts)
}

func countUnknown(err error) func(*Counts) {
	return func(c *Counts) {
		if loadgen.OutcomeOf(err) == loadgen.NeverSent {
			c.NotSent++
			return
		}
		c.Unknown++
		if errors.Is(err, wire.Disconnected) {
			c.Disconnected++
		}
	}
}

// violation records that a server gave a wrong response for session number n, and stops the load test.
func (w *writer) violation(n int, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wrong = append(w.wrong, fmt.Sprintf("session %s, at %s: ", loadgen.ShortID(w.corpus.ID(nil, uint64(n))),
		w.cfg.Addresses[w.at%len(w.clients)])+fmt.Sprintf(format, args...))
	w.stop()
}

// request executes op on s and returns the data of the response. It ignores any of id, data and timeout that op does
// not use.
func request(ctx context.Context, s store.Store, op wire.Op, id, data []byte, timeout time.Duration) ([]byte, error) {
	r := store.Do(ctx, s, &store.Request{Op: store.Op(op), ID: id, Data: data, Timeout: timeout})
	return r.Data, r.Err
}
