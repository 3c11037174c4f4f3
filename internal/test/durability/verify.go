package durability

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// Violations is the error that a [Ledger] returns when servers lost or changed an acknowledged write, or gave another
// wrong response.
type Violations struct {
	Total int
	First []string // First holds descriptions of the first few wrong responses.
}

// maxShown is the maximum number of violations that a Violations error describes.
const maxShown = 10

func violations(all []string) error {
	if len(all) == 0 {
		return nil
	}
	return &Violations{Total: len(all), First: all[:min(len(all), maxShown)]}
}

// Error describes the first few wrong responses.
func (v *Violations) Error() string {
	s := fmt.Sprintf("%d wrong answers:\n  %s", v.Total, strings.Join(v.First, "\n  "))
	if v.Total == 1 {
		s = "wrong answer: " + v.First[0]
	}
	if v.Total > len(v.First) {
		s += "\n  and others"
	}
	return s
}

const (
	// verifiers is the number of concurrent requests that Verify sends.
	verifiers = 64
	// maxDuplicateAdds is roughly how many sessions Verify adds a second time, to check that the server refuses
	// duplicates.
	maxDuplicateAdds = 200
)

// Verify checks every session of the ledger on the server at address. Call it after Run has returned. It returns a
// *Violations error if any session is in the wrong state. Verify retries requests that get no response, and returns a
// different error if ctx is done before it finishes.
func (l *Ledger) Verify(ctx context.Context, address wire.Address) error {
	c, err := loadgen.NewClient(address, l.cfg.RequestTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	l.mu.Lock()
	v := &verification{Ledger: l, client: c, entries: append([]entry(nil), l.entries...)}
	l.mu.Unlock()
	v.duplicateEvery = max(1, len(v.entries)/maxDuplicateAdds)
	var wg sync.WaitGroup
	for range min(verifiers, len(v.entries)) {
		wg.Go(func() { v.run(ctx) })
	}
	wg.Wait()
	if err := violations(v.found); err != nil {
		return err
	}
	done := v.done.Load()
	switch {
	case int(done) == len(v.entries):
		return nil
	case v.last == nil:
		return fmt.Errorf("only %d of %d sessions were read from %s: %w", done, len(v.entries), address, ctx.Err())
	}
	return fmt.Errorf("only %d of %d sessions were read from %s: %w; the latest request failed with: %w",
		done, len(v.entries), address, ctx.Err(), v.last)
}

// A verification holds the state of one call of Ledger.Verify.
type verification struct {
	*Ledger
	client         *client.Client
	entries        []entry
	duplicateEvery int
	next           atomic.Int64
	done           atomic.Int64

	mu    sync.Mutex
	found []string
	last  error // last is the error of the most recent request that got no response.
}

func (v *verification) run(ctx context.Context) {
	for ctx.Err() == nil {
		n := int(v.next.Add(1)) - 1
		if n >= len(v.entries) {
			return
		}
		if v.verifySession(ctx, n) {
			v.done.Add(1)
		}
	}
}

// verifySession checks session number n and records any violation. It reports whether the server responded, so that the
// check was completed.
func (v *verification) verifySession(ctx context.Context, n int) bool {
	e := v.entries[n]
	data, err := v.requestWithRetry(ctx, wire.OpGet, n)
	if loadgen.OutcomeOf(err) != loadgen.Responded {
		return false
	}
	wrong := v.wrongGet(n, e, data, err)
	if wrong == "" && n%v.duplicateEvery == 0 && e.state == added &&
		v.mustExist(e, time.Now().Add(v.cfg.RequestTimeout)) {
		if _, err = v.requestWithRetry(ctx, wire.OpAdd, n); loadgen.OutcomeOf(err) != loadgen.Responded {
			return false
		}
		wrong = wrongSecondAdd(err)
	}
	if wrong != "" {
		v.mu.Lock()
		v.found = append(v.found, fmt.Sprintf("session %s: %s", loadgen.ShortID(v.corpus.ID(nil, uint64(n))), wrong))
		v.mu.Unlock()
	}
	return true
}

// requestWithRetry sends the operation op for session number n, and retries until the server responds or ctx is done.
func (v *verification) requestWithRetry(ctx context.Context, op wire.Op, n int) ([]byte, error) {
	id, data := v.corpus.ID(nil, uint64(n)), v.corpus.Data(uint64(n))
	var wait loadgen.Backoff
	for {
		got, err := request(ctx, v.client, op, id, data, v.cfg.Timeout)
		if loadgen.OutcomeOf(err) == loadgen.Responded {
			return got, err
		}
		v.mu.Lock()
		v.last = err
		v.mu.Unlock()
		wait.Sleep(ctx)
		if ctx.Err() != nil {
			return nil, err
		}
	}
}
