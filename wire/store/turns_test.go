package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// An updater is a test fixture that blocks one update of a key while that update writes to the store, so that further
// updates queue up behind it.
type updater struct {
	t     *testing.T
	m     *store.Memory
	turns *store.Turns
	gate  chan error // each write waits to receive from this channel, and fails if it receives an error
	calls string     // log of store calls: l for Load, p for Put, e for Erase
}

// An updateResult is the outcome of one call of Turns.Update.
type updateResult struct {
	value   string // the value that the change function produced
	version uint64
	err     error
}

// newUpdater returns a test fixture whose store holds the given value under the key "k". It also starts an update of
// that key that blocks in the store, so that the test's own updates queue up behind it.
func newUpdater(t *testing.T, value string) *updater {
	u := &updater{t: t, m: store.NewMemory(0), turns: store.NewTurns(), gate: make(chan error)}
	t.Cleanup(func() { u.m.Close() })
	if _, err := u.m.Put(background, []byte("k"), wire.Record{Value: []byte(value)}, wire.Condition{}); err != nil {
		t.Fatal(err)
	}
	u.update(background, func(old *wire.Record) (*wire.Record, error) { return old, nil })
	return u
}

func (u *updater) store() store.Records {
	return store.Func(func(ctx context.Context, r *store.Request) store.Result {
		switch r.Op {
		case store.Load:
			u.calls += "l"
		case store.Put, store.Erase:
			u.calls += map[store.Op]string{store.Put: "p", store.Erase: "e"}[r.Op]
			select {
			case err := <-u.gate:
				if err != nil {
					return store.Result{Err: err}
				}
			case <-ctx.Done():
				return store.Result{Err: wire.Disconnected}
			}
		}
		return store.Do(ctx, u.m, r)
	})
}

// update starts an update of the key "k" on a new goroutine and waits until the goroutine blocks. The returned channel
// receives the result.
func (u *updater) update(ctx context.Context, change store.Change) chan updateResult {
	out := make(chan updateResult, 1)
	go func() {
		var c updateResult
		defer func() {
			if recover() != nil { // recover as an HTTP server would
				c.err = errPanic
			}
			out <- c
		}()
		c.version, c.err = u.turns.Update(ctx, u.store(), []byte("k"), func(old *wire.Record) (*wire.Record, error) {
			next, err := change(old)
			if next != nil {
				c.value = string(next.Value)
			}
			return next, err
		})
	}()
	synctest.Wait()
	return out
}

var errOdd, errPanic = errors.New("an odd number"), errors.New("panic")

// increment is a store.Change that adds one to the decimal number in a record.
func increment(old *wire.Record) (*wire.Record, error) {
	n, err := strconv.Atoi(string(old.Value))
	next := *old
	next.Value = strconv.AppendInt(nil, int64(n+1), 10)
	return &next, err
}

// TestTurnsBatching checks that queued updates of one key are applied with one Load and one Put. Each update must get
// its own version, and the same result as if the updates had run one at a time.
func TestTurnsBatching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "10")
		var versions []uint64
		first := u.update(background, increment)
		refused := u.update(background, func(old *wire.Record) (*wire.Record, error) {
			versions = append(versions, old.Version)
			return nil, fmt.Errorf("%w: %s", errOdd, old.Value)
		})
		tooLarge := u.update(background, func(*wire.Record) (*wire.Record, error) {
			return &wire.Record{Value: make([]byte, wire.MaxValue+1)}, nil
		})
		second := u.update(background, increment)
		deletes := u.update(background, func(old *wire.Record) (*wire.Record, error) { return nil, nil })
		creates := u.update(background, func(old *wire.Record) (*wire.Record, error) {
			if old != nil {
				t.Errorf("there is %q after it was deleted", old.Value)
			}
			return &wire.Record{Value: []byte("20"), Timeout: time.Hour}, nil
		})
		last := u.update(background, increment)
		u.gate <- nil
		u.gate <- nil
		for _, want := range []struct {
			of    chan updateResult
			value string
			err   error
		}{{first, "11", nil}, {refused, "", errOdd}, {tooLarge, "", wire.DataRange}, {second, "12", nil},
			{deletes, "", nil}, {creates, "20", nil}, {last, "21", nil}} {
			c := <-want.of
			if !errors.Is(c.err, want.err) || want.err == nil && c.value != want.value ||
				(c.version > 0) != (want.value != "") {
				t.Errorf("an update made %+v, want %q, %v", c, want.value, want.err)
			}
			versions = append(versions, c.version)
		}
		if u.calls != "lplp" {
			t.Errorf("unexpected sequence of store calls: %s", u.calls)
		}
		r, err := u.m.Load(background, []byte("k"), true)
		if string(r.Value) != "21" || r.Timeout == 0 || err != nil {
			t.Errorf("in the end there is %+v, %v", r, err)
		}
		for _, v := range versions[:len(versions)-1] {
			if v == r.Version {
				t.Errorf("the final version %d was also given to an earlier value", v)
			}
		}
		if versions[0] != versions[1] || versions[len(versions)-1] != r.Version {
			t.Errorf("versions %d, and the record has %d", versions, r.Version)
		}
	})
}

// TestTurnsUnknownOutcome checks several updates that are combined into one write. If it is unknown whether the write
// took effect, each update must return Disconnected.
func TestTurnsUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "10")
		all := []chan updateResult{u.update(background, increment), u.update(background, increment),
			u.update(background, func(*wire.Record) (*wire.Record, error) { return nil, errOdd })}
		u.gate <- nil
		u.gate <- wire.Disconnected
		for i, of := range all {
			if c := <-of; c.err != wire.Disconnected || c.version != 0 {
				t.Errorf("update %d: version %d, %v", i, c.version, c.err)
			}
		}
	})
}

// TestTurnsConflict checks two updates of one record that are combined into a single write. If another writer changes
// the record first, both updates must be applied again to the newer record.
func TestTurnsConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "10")
		first, second := u.update(background, increment), u.update(background, increment)
		u.gate <- nil
		synctest.Wait() // the single write that stores both updates is now in flight
		_, err := u.m.Put(background, []byte("k"), wire.Record{Value: []byte("50")}, wire.Condition{})
		testutil.OK(t, err)
		u.gate <- nil
		u.gate <- nil
		if a, b := <-first, <-second; a.value != "51" || b.value != "52" || a.err != nil || b.err != nil {
			t.Errorf("%+v, %+v", a, b)
		}
	})
}

// TestTurnsDeadlines checks the deadlines of concurrent updates of one key. An update must be dropped if its deadline
// passes while it is queued. If several updates are combined into one write, that write must use the latest of their
// deadlines.
func TestTurnsDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "10")
		within := func(d time.Duration) chan updateResult {
			ctx, cancel := context.WithTimeout(background, d)
			t.Cleanup(cancel)
			return u.update(ctx, increment)
		}
		gone, short, long := within(time.Second), within(3*time.Second), within(time.Hour)
		synctest.Sleep(2 * time.Second)
		if c := <-gone; c.err != wire.Disconnected || c.value != "" {
			t.Errorf("the first: %+v", c)
		}
		u.gate <- nil
		synctest.Sleep(2 * time.Second)
		u.gate <- nil
		if a, b := <-short, <-long; a.value != "11" || b.value != "12" || a.err != nil || b.err != nil {
			t.Errorf("%+v, %+v", a, b)
		}
	})
}

// TestTurnsCanceled checks that a batch of updates is canceled only when the contexts of all its updates have been
// canceled, even if they have no deadline.
func TestTurnsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "10")
		first, cancelFirst := context.WithCancel(background)
		second, cancelSecond := context.WithCancel(background)
		a, b := u.update(first, increment), u.update(second, increment)
		u.gate <- nil
		synctest.Wait() // the single write that stores both updates is now in flight
		cancelFirst()
		synctest.Wait()
		if len(a) > 0 || len(b) > 0 {
			t.Error("the batch ended although only one of its updates was canceled")
		}
		cancelSecond()
		if a, b := <-a, <-b; a.err != wire.Disconnected || b.err != wire.Disconnected {
			t.Errorf("%+v, %+v", a, b)
		}
	})
}

// TestTurnsPanic checks several updates of one key that are combined into one write. If one update's callback panics,
// the other updates must fail and the key's lock must be released.
func TestTurnsPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "10")
		a := u.update(background, func(*wire.Record) (*wire.Record, error) { panic("in a change") })
		b := u.update(background, increment)
		u.gate <- nil
		errs := []error{(<-a).err, (<-b).err} // either update's goroutine may end up executing the batch
		if !slices.Contains(errs, errPanic) || !slices.Contains(errs, error(wire.Disconnected)) {
			t.Errorf("the updates ended with %v", errs)
		}
		c := u.update(background, increment)
		u.gate <- nil
		if c := <-c; c.value != "11" || c.err != nil {
			t.Errorf("the next one: %+v", c)
		}
	})
}

// TestTurnsValues checks concurrent updates of one key that are combined into a single write:
//   - Each update sees a copy of the previous update's value, so callers can reuse their buffers.
//   - Fewer updates are combined if the values are large.
func TestTurnsValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "old")
		const n, size = 8, 400_000
		var olds [n + 1][]byte
		var all []chan updateResult
		for i := range n + 1 {
			mine := bytes.Repeat([]byte{byte('a' + i)}, size)
			out := make(chan updateResult, 1)
			go func() {
				var c updateResult
				c.version, c.err = u.turns.Update(background, u.store(), []byte("k"),
					func(old *wire.Record) (*wire.Record, error) {
						olds[i] = old.Value
						return &wire.Record{Value: mine}, nil
					})
				clear(mine)
				out <- c
			}()
			synctest.Wait()
			all = append(all, out)
		}
		close(u.gate)
		for i, of := range all {
			if c := <-of; c.err != nil {
				t.Errorf("update %d: %v", i, c.err)
			}
		}
		seen := map[string]int{}
		for _, old := range olds {
			seen[string(old[:3])+string(old[len(old)-3:])]++
		}
		if len(seen) != n+1 || seen["oldold"] != 1 {
			t.Errorf("the old values were %v", seen)
		}
		if u.calls != "lplplplp" {
			t.Errorf("unexpected sequence of store calls: %s", u.calls)
		}
	})
}
