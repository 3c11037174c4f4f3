package conformance

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// These values stand for a TTL in the tables below.
const (
	forever   time.Duration = 0
	absent    time.Duration = -1 // there is no record
	unchanged time.Duration = -2
)

// A lifetime is one way to ask for a lifetime with the fields of a wire.Record.
type lifetime struct {
	name string
	set  func(*wire.Record)
	want time.Duration
	// wantIfNew replaces want if want is unchanged and the write creates the record.
	wantIfNew time.Duration
	wantErr   error
}

func timeout(d time.Duration) func(*wire.Record) {
	return func(r *wire.Record) { r.Timeout = d }
}

func expiresAt(unixMilli int64) func(*wire.Record) {
	return func(r *wire.Record) { r.ExpiresAt, r.ExactExpiry = unixMilli, true }
}

func expiresIn(d time.Duration) func(*wire.Record) {
	return func(r *wire.Record) { expiresAt(time.Now().Add(d).UnixMilli())(r) }
}

func keepExpiry(r *wire.Record) { r.KeepExpiry = true }

func both(first, second func(*wire.Record)) func(*wire.Record) {
	return func(r *wire.Record) {
		first(r)
		second(r)
	}
}

var lifetimes = []lifetime{
	{name: "a short Timeout", set: timeout(time.Minute), want: time.Minute},
	{name: "a long Timeout", set: timeout(48 * time.Hour), want: 48 * time.Hour},
	{name: "a tiny Timeout", set: timeout(time.Nanosecond), want: absent},
	{name: "no Timeout", set: timeout(0), want: forever},
	{name: "a negative Timeout", set: timeout(-time.Second), wantErr: wire.TimeoutRange},
	{name: "too long a Timeout", set: timeout(wire.MaxRecordTimeout + time.Second), wantErr: wire.TimeoutRange},

	{name: "KeepExpiry", set: keepExpiry, want: unchanged, wantIfNew: forever},
	{name: "KeepExpiry and Timeout", set: both(keepExpiry, timeout(time.Hour)), want: unchanged, wantIfNew: time.Hour},
	{name: "KeepExpiry and ExpiresAt", set: both(keepExpiry, expiresIn(time.Hour)), want: unchanged,
		wantIfNew: time.Hour},

	{name: "an early ExpiresAt", set: expiresIn(time.Minute), want: time.Minute},
	{name: "a late ExpiresAt", set: expiresIn(48 * time.Hour), want: 48 * time.Hour},
	{name: "ExpiresAt now", set: expiresIn(0), want: absent},
	{name: "a past ExpiresAt", set: expiresIn(-time.Hour), want: absent},
	{name: "the lowest ExpiresAt", set: expiresAt(math.MinInt64), want: absent},
	{name: "the highest ExpiresAt", set: expiresAt(math.MaxInt64), wantErr: wire.TimeoutRange},
	{name: "ExpiresAt 0", set: both(timeout(0), expiresAt(0)), want: forever},
	{name: "ExpiresAt near Timeout", set: both(timeout(63*time.Second), expiresIn(time.Minute)), want: time.Minute},
	{name: "ExpiresAt far from Timeout", set: both(timeout(time.Hour), expiresIn(time.Minute)), want: time.Hour},
}

// A write stores a record under key, after set has filled in the record's lifetime.
type write func(ctx context.Context, s backend, key []byte, set func(*wire.Record)) error

var writes = map[string]write{
	"Put":                         put,
	"Commit":                      commit,
	"touch":                       touch,
	"Update, new record":          update(store.Update, false),
	"Update, edited record":       update(store.Update, true),
	"Turns.Update, new record":    update(updateInTurn, false),
	"Turns.Update, edited record": update(updateInTurn, true),
}

func put(ctx context.Context, s backend, key []byte, set func(*wire.Record)) error {
	r := wire.Record{Value: []byte("value")}
	set(&r)
	_, err := s.Put(ctx, key, r, wire.Condition{})
	return err
}

func commit(ctx context.Context, s backend, key []byte, set func(*wire.Record)) error {
	return commitPart(ctx, s, wire.Part{Do: wire.DoStore, Key: key, Record: wire.Record{Value: []byte("value")}}, set)
}

// touch falls back to storing the record if the record is missing or must be encrypted again.
func touch(ctx context.Context, s backend, key []byte, set func(*wire.Record)) error {
	err := commitPart(ctx, s, wire.Part{Do: wire.DoTouch, Key: key, If: wire.Condition{If: wire.IfPresent}}, set)
	if errors.Is(err, wire.OtherVersion) || errors.Is(err, wire.OtherType) {
		return commit(ctx, s, key, set)
	}
	return err
}

func commitPart(ctx context.Context, s backend, p wire.Part, set func(*wire.Record)) error {
	set(&p.Record)
	parts := []wire.Part{p}
	_, err := s.Commit(ctx, parts)
	if parts[0].Timeout != p.Timeout {
		return errors.New("the caller's part was modified")
	}
	return err
}

type updateFunc func(context.Context, store.Records, []byte, store.Change) (uint64, error)

func updateInTurn(ctx context.Context, s store.Records, key []byte, change store.Change) (uint64, error) {
	return store.NewTurns().Update(ctx, s, key, change)
}

func update(f updateFunc, editsOld bool) write {
	return func(ctx context.Context, s backend, key []byte, set func(*wire.Record)) error {
		_, err := f(ctx, s, key, func(r *wire.Record) (*wire.Record, error) {
			if r == nil || !editsOld {
				r = &wire.Record{Value: []byte("value")}
			}
			set(r)
			return r, nil
		})
		return err
	}
}

// after returns the TTL that a record must have after the write, given its TTL before.
func (l lifetime) after(before time.Duration) time.Duration {
	switch {
	case l.wantErr != nil:
		return before
	case l.want != unchanged:
		return l.want
	case before == absent:
		return l.wantIfNew
	}
	return before
}

// TestLifetimes checks that every way to set, keep or change a record's lifetime has the same result in every store.
func TestLifetimes(t *testing.T) {
	forEachStore(t, func(t *testing.T, s backend) {
		for name, write := range writes {
			for _, l := range lifetimes {
				for _, before := range []time.Duration{absent, forever, 10 * time.Minute} {
					key := fmt.Appendf(nil, "%s with %s, on %s", name, l.name, describe(before))
					if before != absent {
						testutil.OK(t, put(t.Context(), s, key, timeout(before)))
					}
					if err := write(t.Context(), s, key, l.set); !errors.Is(err, l.wantErr) {
						t.Errorf("%s: got the error %v, want %v", key, err, l.wantErr)
					}
					synctest.Sleep(5 * time.Millisecond) // The shortest TTL ends on the fake clock.
					wantTTL(t, s, key, l.after(before))
				}
			}
		}
	})
}

// TestSlowUpdateKeepsExpiry checks that an update of the value does not delay the expiry by its own duration.
func TestSlowUpdateKeepsExpiry(t *testing.T) {
	forEachStore(t, func(t *testing.T, s backend) {
		for name, f := range map[string]updateFunc{"Update": store.Update, "Turns.Update": updateInTurn} {
			key := []byte(name)
			testutil.OK(t, put(t.Context(), s, key, timeout(time.Minute)))
			testutil.OK(t, update(f, true)(t.Context(), s, key, func(r *wire.Record) {
				time.Sleep(time.Second)
				r.Value = []byte("other")
			}))
			wantTTL(t, s, key, 59*time.Second)
		}
	})
}

// wantTTL checks the remaining TTL of a record. Requests take a little time even on the fake clock.
func wantTTL(t *testing.T, s backend, key []byte, want time.Duration) {
	t.Helper()
	r, err := s.Load(t.Context(), key, true)
	got := r.Timeout
	if errors.Is(err, wire.NotOK) {
		got = absent
	} else {
		testutil.OK(t, err)
	}
	isClose := want > 0 && (got-want).Abs() < 250*time.Millisecond
	if got != want && !isClose {
		t.Errorf("%s: got %s, want %s", key, describe(got), describe(want))
	}
}

func describe(ttl time.Duration) string {
	switch ttl {
	case absent:
		return "no record"
	case forever:
		return "a record without a TTL"
	}
	return fmt.Sprint("a TTL of ", ttl)
}
