package proxy_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// closeAfterWrites has a server lose its connection after it has carried out writes, and before it answers.
func (w *testEnv) closeAfterWrites(f *fakeServer) {
	f.set(func(op wire.Op, _ []byte) action {
		if op.Writes() {
			return executeThenClose
		}
		return serve
	})
}

// A write that was carried out before its server died is answered as it would have been.
func TestWriteIsNotRepeated(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.closeAfterWrites(w.servers[0])
		(<-w.begin(wire.OpAdd, "x")).want(t, nil, 0)
		w.wantUsed("b")
		w.want(wire.MatchingSession, wire.OpAdd, "x")
		if w.dedup.duplicates != 1 {
			t.Errorf("%d writes were asked for again", w.dedup.duplicates)
		}
	})
}

// The servers forget a proxy that has written nothing for long. Its next write is carried out all the same, and the one
// behind it is safe again.
func TestClientSessionExpires(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		w.dedup.forget()
		(<-w.begin(wire.OpAdd, "y")).want(t, nil, 0)
		w.want(wire.MatchingSession, wire.OpAdd, "y")
		time.Sleep(time.Second)
		w.closeAfterWrites(w.servers[0])
		(<-w.begin(wire.OpAdd, "z")).want(t, nil, 0)
	})
}

// A write that may have been carried out, and whose result the servers have forgotten, is not carried out again.
func TestClientSessionExpiresDuringRetry(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.closeAfterWrites(w.servers[0])
		w.servers[1].set(func(op wire.Op, _ []byte) action {
			if op.Writes() {
				w.dedup.forget()
			}
			return serve
		})
		w.want(wire.Disconnected, wire.OpAdd, "x")
		w.want(nil, wire.OpHave, "x")
		if s := w.Status(); s.Unknown != 1 {
			t.Errorf("status is %+v", s)
		}
	})
}

// A cluster may be upgraded node by node: a write that a new server has received is not sent to an old one.
func TestOtherServerIsOfFirstRelease(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a, b := w.servers[0], w.servers[1]
		firstRelease(b)
		w.closeAfterWrites(a)
		(<-w.begin(wire.OpAdd, "x")).want(t, wire.Disconnected, 0)
		w.wantUsed("b")
		w.want(nil, wire.OpAdd, "y")
		a.set(nil)
		time.Sleep(2 * time.Minute)
		w.wantUsed("a")
		w.closeAfterWrites(b)
		(<-w.begin(wire.OpAdd, "z")).want(t, nil, proxy.DefaultTimeout)
	})
}

// writes has one write of each kind that a server may refuse before it looks up the write's identity.
var writes = map[string]func(context.Context, *testEnv) error{
	"ADD": func(ctx context.Context, w *testEnv) error { return w.Add(ctx, []byte("x"), []byte("data"), time.Hour) },
	"STORE": func(ctx context.Context, w *testEnv) error {
		_, err := w.Put(ctx, []byte("x"), wire.Record{}, wire.Condition{If: wire.IfVersion, Version: 1})
		return err
	},
	"CLEAR": func(ctx context.Context, w *testEnv) error { return w.Clear(ctx) },
	"CHANGE": func(ctx context.Context, w *testEnv) error {
		_, err := w.Commit(ctx, []wire.Part{{Do: wire.DoErase, DB: 1, Key: []byte("x")}})
		return err
	},
}

// setWriteAction gives all writes at f the verdict v.
func setWriteAction(f *fakeServer, v action) {
	f.set(func(op wire.Op, _ []byte) action {
		if op.Writes() {
			return v
		}
		return serve
	})
}

// After an attempt with an unknown outcome, a refusal by the next server does not mean that nothing happened.
func TestRefusalAfterUnknownOutcome(t *testing.T) {
	for name, write := range writes {
		for _, status := range []wire.Status{wire.UnknownRequest, wire.Full, wire.NotOK, wire.DataRange, wire.Corrupt} {
			t.Run(name+" "+status.Name(), func(t *testing.T) {
				withProxy(t, 2, func(t *testing.T, w *testEnv) {
					setWriteAction(w.servers[0], closeConn)
					setWriteAction(w.servers[1], reject(status))
					if err := write(t.Context(), w); err != wire.Disconnected || w.Status().Unknown != 1 {
						t.Errorf("the resent write: %v, with %d unknown outcomes", err, w.Status().Unknown)
					}
					setWriteAction(w.servers[0], reject(status))
					err := write(t.Context(), w)
					if !errors.Is(err, status) && !(status == wire.Full && err == store.ErrFull) {
						t.Errorf("a write that was sent once: %v", err)
					}
				})
			})
		}
	}
}

// The result of a resent write is passed on if only the state machine can have produced it.
func TestRecordedResultAfterUnknownOutcome(t *testing.T) {
	for _, test := range []struct {
		op     wire.Op
		status wire.Status
	}{{wire.OpAdd, wire.MatchingSession}, {wire.OpRemove, wire.NotOK}, {wire.OpChange, wire.OtherVersion}} {
		withProxy(t, 2, func(t *testing.T, w *testEnv) {
			setWriteAction(w.servers[0], closeConn)
			setWriteAction(w.servers[1], reject(test.status))
			if test.op != wire.OpChange {
				w.want(test.status, test.op, "x")
			} else if err := writes["CHANGE"](t.Context(), w); err != test.status {
				t.Errorf("CHANGE: %v", err)
			}
		})
	}
}

// A write stays with a slow server if the next server can't deduplicate it: only the slow server knows its outcome.
func TestWriteStaysIfNextServerIsOfFirstRelease(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a, b := w.servers[0], w.servers[1]
		firstRelease(b)
		resume := make(chan struct{})
		a.set(func(wire.Op, []byte) action {
			<-resume
			return serve
		})
		write := w.begin(wire.OpAdd, "x")
		time.Sleep(proxy.DefaultTimeout * 2 / 3)
		w.wantUsed("b")
		close(resume)
		(<-write).want(t, nil, proxy.DefaultTimeout)
	})
}

// A server whose connection breaks before it has reported its operations is not taken for one of the first release.
func TestConnectionLostBeforeServerReportsOperations(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		a := w.servers[0]
		a.mu.Lock()
		a.closeOnFarewell = true
		a.mu.Unlock()
		a.stop()
		a.start()
		time.Sleep(time.Minute)
		w.Close()
		if n := strings.Count(w.log.String(), `msg="server is used"`); n != 1 {
			t.Errorf("the server was put to use %d times", n)
		}
	})
}
