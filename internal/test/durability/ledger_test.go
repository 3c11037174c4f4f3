package durability

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func newLedger(t *testing.T, addresses ...wire.Address) *Ledger {
	t.Helper()
	l, err := NewLedger(LedgerConfig{Addresses: addresses, Writers: 4, RequestTimeout: testutil.Timeout,
		Pause: time.Millisecond}) // Without a pause, the fake clock would stand still.
	testutil.OK(t, err)
	return l
}

// runLedger runs l until done returns true for its counts or a response is wrong, and returns the result of Run.
func runLedger(t *testing.T, l *Ledger, done func(Counts) bool) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	out := make(chan error, 1)
	go func() { out <- l.Run(ctx) }()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-out:
			return err
		case <-tick.C:
			if done(l.Counts()) {
				cancel()
			}
		}
	}
}

func enough(n uint64) func(Counts) bool {
	return func(c Counts) bool { return c.Added >= n && c.Removed >= n/10 && c.Checked >= n/10 }
}

func TestLedgerOnCorrectServers(t *testing.T) { testutil.Bubble(t, testLedgerOnCorrectServers) }

func testLedgerOnCorrectServers(t *testing.T) {
	m := storetest.NewMemory(t)
	a, _ := storetest.Serve(t, m, "")
	b, _ := storetest.Serve(t, m, "")
	l := newLedger(t, a, b)
	for round := range uint64(2) {
		testutil.OK(t, runLedger(t, l, enough(500*(round+1))))
	}
	for _, address := range []wire.Address{a, b} {
		if err := l.Verify(t.Context(), address); err != nil {
			t.Error(err)
		}
	}
	// Stopping Run interrupts the requests in flight, so a few unknown outcomes are expected.
	if c := l.Counts(); c.Unknown > 8 || c.NotSent > 8 || l.LongestGap() <= 0 {
		t.Errorf("got counts %+v and gap %v, want few failures and a positive gap", c, l.LongestGap())
	}
}

func TestLedgerCatchesWrongServers(t *testing.T) {
	for name, bad := range map[string]*storetest.Faulty{
		"lose": {Lose: true}, "resurrect": {Resurrect: true}, "alter": {Alter: true}, "cut": {Cut: true},
		"duplicate": {Duplicate: true}, "deny": {Deny: true}, "forget": {Forget: true},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			bad.Store, bad.Every = storetest.NewMemory(t), 20
			a, _ := storetest.Serve(t, bad, "")
			l := newLedger(t, a)
			err := runLedger(t, l, func(c Counts) bool { return c.Added > 20000 })
			if _, ok := errors.AsType[*Violations](err); !ok {
				t.Fatalf("the fault was not detected: %v, %+v", err, l.Counts())
			}
			t.Log(err)
		})
	}
}

// TestVerify checks that Ledger.Verify detects sessions that were lost, changed or resurrected after Run. If the
// outcome of a session's last request is unknown, Verify must accept the session as either present or absent.
func TestVerify(t *testing.T) { testutil.Bubble(t, testVerify) }

func testVerify(t *testing.T) {
	m := storetest.NewMemory(t)
	bad := &storetest.Faulty{Store: m, Every: 10, Fail: true}
	a, _ := storetest.Serve(t, bad, "")
	l := newLedger(t, a)
	testutil.OK(t, runLedger(t, l, func(c Counts) bool { return enough(300)(c) && c.Disconnected > 20 }))
	a, _ = storetest.Serve(t, m, "")
	testutil.OK(t, l.Verify(t.Context(), a))
	ctx := t.Context()
	in := func(s state) (id []byte, n uint64) {
		for n, e := range l.entries {
			if e.state == s {
				return l.corpus.ID(nil, uint64(n)), uint64(n)
			}
		}
		t.Fatalf("there is no session in state %d", s)
		return nil, 0
	}
	there, n := in(added)
	gone, _ := in(removed)
	perhaps, _ := in(maybeAdded)
	perhapsGone, perhapsN := in(maybeRemoved)
	data := l.corpus.Data(n)
	put := func(id, data []byte) {
		_ = m.Remove(ctx, id)
		testutil.OK(t, m.Add(ctx, id, data, time.Hour))
	}
	for _, tt := range []struct {
		name   string
		do     func()
		undo   func()
		reason string
	}{
		{"lost", func() { _ = m.Remove(ctx, there) }, func() { put(there, data) }, "an acknowledged session is gone"},
		{"changed", func() { put(there, data[1:]) }, func() { put(there, data) }, "wrong data"},
		{"undone", func() { put(gone, data) }, func() { _ = m.Remove(ctx, gone) }, "REMOVE was acknowledged"},
		{"garbled", func() { put(perhaps, data) }, func() { _ = m.Remove(ctx, perhaps) }, "wrong data"},
		{"perhaps gone", func() { _ = m.Remove(ctx, perhapsGone) }, func() {}, ""},
		{"perhaps there", func() { put(perhapsGone, l.corpus.Data(perhapsN)) }, func() {}, ""},
		{"right again", func() {}, func() {}, ""},
	} {
		tt.do()
		err := l.Verify(ctx, a)
		var wrong *Violations
		switch {
		case tt.reason == "" && err != nil, tt.reason != "" && (!errors.As(err, &wrong) || wrong.Total != 1):
			t.Errorf("%s: unexpected Verify result: %v", tt.name, err)
		case tt.reason != "" && !strings.Contains(err.Error(), tt.reason):
			t.Errorf("%s: %v does not say %q", tt.name, err, tt.reason)
		}
		tt.undo()
	}
}

// TestLedgerAcrossRestarts checks that a Ledger reports no violation when servers stop and restart without losing data.
func TestLedgerAcrossRestarts(t *testing.T) { testutil.Bubble(t, testLedgerAcrossRestarts) }

func testLedgerAcrossRestarts(t *testing.T) {
	m := storetest.NewMemory(t)
	a, stopA := storetest.Serve(t, m, "")
	b, stopB := storetest.Serve(t, m, "")
	l := newLedger(t, a, b)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := make(chan error, 1)
	go func() { out <- l.Run(ctx) }()
	more := func() {
		n := l.Counts().Added
		testutil.Eventually(t, "more sessions", func() bool { return l.Counts().Added > n+100 })
	}
	more()
	stopA()
	more()
	stopB()
	failed := l.Counts().NotSent
	testutil.Eventually(t, "failures", func() bool { return l.Counts().NotSent > failed+10 })
	storetest.Serve(t, m, strings.TrimPrefix(a.String(), "IP:"))
	storetest.Serve(t, m, strings.TrimPrefix(b.String(), "IP:"))
	more()
	cancel()
	testutil.OK(t, <-out)
	for _, address := range []wire.Address{a, b} {
		if err := l.Verify(t.Context(), address); err != nil {
			t.Error(err)
		}
	}
}

func TestVerifyWithoutServer(t *testing.T) { testutil.Bubble(t, testVerifyWithoutServer) }

func testVerifyWithoutServer(t *testing.T) {
	m := storetest.NewMemory(t)
	a, stop := storetest.Serve(t, m, "")
	l := newLedger(t, a)
	testutil.OK(t, runLedger(t, l, enough(20)))
	stop()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err := l.Verify(ctx, a)
	var wrong *Violations
	if err == nil || errors.As(err, &wrong) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without a server: got %v, want context.DeadlineExceeded", err)
	}
}

func TestExpiryInTheLedger(t *testing.T) { testutil.Bubble(t, testExpiryInTheLedger) }

func testExpiryInTheLedger(t *testing.T) {
	l, err := NewLedger(LedgerConfig{
		Addresses: make([]wire.Address, 1), Timeout: 10 * time.Second, RequestTimeout: 2 * time.Second,
	})
	testutil.OK(t, err)
	ago := func(d time.Duration) entry { return entry{state: added, added: time.Now().Add(-d).UnixMilli()} }
	data := l.corpus.Data(0)
	for _, tt := range []struct {
		age   time.Duration
		there bool
		wrong bool
	}{
		{time.Second, true, false},
		{time.Second, false, true},
		{9500 * time.Millisecond, true, false},
		{9500 * time.Millisecond, false, false},
		{time.Minute, false, false},
		{time.Minute, true, true},
	} {
		var err error = wire.NotOK
		if tt.there {
			err = nil
		}
		if wrong := l.wrongGet(0, ago(tt.age), data, err); (wrong != "") != tt.wrong {
			t.Errorf("age %v, present %v: got violation %q, want one: %v", tt.age, tt.there, wrong, tt.wrong)
		}
	}
}

func TestNewLedger(t *testing.T) {
	for name, cfg := range map[string]LedgerConfig{
		"no address": {},
		"sizes":      {Addresses: make([]wire.Address, 1), DataMin: 10, DataMax: 5},
		"timeout":    {Addresses: make([]wire.Address, 1), Timeout: wire.MaxTimeout + 1},
		"writers":    {Addresses: make([]wire.Address, 1), Writers: -1},
	} {
		if _, err := NewLedger(cfg); err == nil {
			t.Errorf("%s: got no error, want one", name)
		}
	}
}
