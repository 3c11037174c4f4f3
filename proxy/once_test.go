package proxy_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// closeAfterWrites makes the fake server f apply each write and then close the connection without responding.
func (w *testEnv) closeAfterWrites(f *fakeServer) {
	f.set(func(op wire.Op, _ []byte) action {
		if codec.IsWrite(op) {
			return executeThenClose
		}
		return serve
	})
}

// TestWriteIsNotRepeated checks that a write that was applied just before its connection was lost is not applied again,
// and returns its original result.
func TestWriteIsNotRepeated(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.closeAfterWrites(w.servers[0])
		(<-w.begin(wire.OpAdd, "x")).want(t, nil, 0)
		w.wantUsed("b")
		w.want(wire.MatchingSession, wire.OpAdd, "x")
		if w.dedup.duplicates != 1 {
			t.Errorf("%d writes were retried, want 1", w.dedup.duplicates)
		}
	})
}

// TestClientSessionExpires checks that a write succeeds after the cluster has forgotten the proxy's client ID, which it
// uses to detect retried writes. The proxy must register again, so that later retries are detected too.
func TestClientSessionExpires(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		w.dedup.forget()
		(<-w.begin(wire.OpAdd, "y")).want(t, nil, 0)
		w.want(wire.MatchingSession, wire.OpAdd, "y")
		synctest.Sleep(time.Second)
		w.closeAfterWrites(w.servers[0])
		(<-w.begin(wire.OpAdd, "z")).want(t, nil, 0)
	})
}

// TestClientSessionExpiresDuringRetry checks that a write that may have been applied fails with Disconnected, and is
// not applied again, if the client session expires before the retry.
func TestClientSessionExpiresDuringRetry(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.closeAfterWrites(w.servers[0])
		w.servers[1].set(func(op wire.Op, _ []byte) action {
			if codec.IsWrite(op) {
				w.dedup.forget()
			}
			return serve
		})
		w.want(wire.Disconnected, wire.OpAdd, "x")
		w.want(nil, wire.OpHave, "x")
		if s := w.Status(); s.Unknown != 1 {
			t.Errorf("unexpected status: %+v", s)
		}
	})
}

// TestOtherServerIsOfFirstRelease checks a failover from a new server to an old one, as during a rolling upgrade. A
// write that the new server has received must not be retried on the old server, which cannot detect duplicates.
func TestOtherServerIsOfFirstRelease(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a, b := w.servers[0], w.servers[1]
		withoutRequestIDs(b)
		w.closeAfterWrites(a)
		(<-w.begin(wire.OpAdd, "x")).want(t, wire.Disconnected, 0)
		w.wantUsed("b")
		w.want(nil, wire.OpAdd, "y")
		a.set(nil)
		synctest.Sleep(2 * time.Minute)
		w.wantUsed("a")
		w.closeAfterWrites(b)
		(<-w.begin(wire.OpAdd, "z")).want(t, nil, proxy.DefaultTimeout)
	})
}

// writes maps the name of a write operation to a function that sends such a write. A server may reject any of these
// writes before it checks whether the write is a retry.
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

// setWriteAction makes the fake server f handle all writes with the action v, and serve all other requests normally.
func setWriteAction(f *fakeServer, v action) {
	f.set(func(op wire.Op, _ []byte) action {
		if codec.IsWrite(op) {
			return v
		}
		return serve
	})
}

// TestRefusalAfterUnknownOutcome checks that a retried write fails with Disconnected if the next server rejects it,
// because the first attempt may have been applied.
func TestRefusalAfterUnknownOutcome(t *testing.T) {
	for name, write := range writes {
		for _, status := range []wire.Status{wire.UnknownRequest, wire.Full, wire.NotOK, wire.DataRange, wire.Corrupt} {
			if name == "STORE" && status == wire.NotOK {
				continue // This is no refusal, but the cluster's answer that the key does not exist.
			}
			t.Run(name+" "+status.Name(), func(t *testing.T) {
				withProxy(t, 2, func(t *testing.T, w *testEnv) {
					setWriteAction(w.servers[0], closeConn)
					setWriteAction(w.servers[1], reject(status))
					if err := write(t.Context(), w); err != wire.Disconnected || w.Status().Unknown != 1 {
						t.Errorf("retried write: got %v, %d unknown; want Disconnected, 1", err, w.Status().Unknown)
					}
					setWriteAction(w.servers[0], reject(status))
					err := write(t.Context(), w)
					if !errors.Is(err, status) && !(status == wire.Full && err == store.ErrFull) {
						t.Errorf("first attempt: got %v, want the server's status", err)
					}
				})
			})
		}
	}
}

// TestRecordedResultAfterUnknownOutcome checks a write that the proxy retries after a lost connection. Some error
// statuses, such as MatchingSession, prove that the cluster executed the write. The proxy must pass such a status to
// the client instead of reporting an unknown outcome.
func TestRecordedResultAfterUnknownOutcome(t *testing.T) {
	for _, test := range []struct {
		op     wire.Op
		status wire.Status
	}{{wire.OpAdd, wire.MatchingSession}, {wire.OpRemove, wire.NotOK}, {codec.OpChange, wire.OtherVersion}} {
		withProxy(t, 2, func(t *testing.T, w *testEnv) {
			setWriteAction(w.servers[0], closeConn)
			setWriteAction(w.servers[1], reject(test.status))
			if test.op != codec.OpChange {
				w.want(test.status, test.op, "x")
			} else if err := writes["CHANGE"](t.Context(), w); err != test.status {
				t.Errorf("CHANGE: %v", err)
			}
		})
	}
}

// TestWriteStaysIfNextServerIsOfFirstRelease checks a write that is in flight on a slow server when the proxy switches
// to another server. The new server is too old to detect duplicates, so the proxy must not resend the write. The write
// must keep waiting for the slow server.
func TestWriteStaysIfNextServerIsOfFirstRelease(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a, b := w.servers[0], w.servers[1]
		withoutRequestIDs(b)
		resume := make(chan struct{})
		a.set(func(wire.Op, []byte) action {
			<-resume
			return serve
		})
		write := w.begin(wire.OpAdd, "x")
		synctest.Sleep(proxy.DefaultTimeout * 2 / 3)
		w.wantUsed("b")
		close(resume)
		(<-write).want(t, nil, proxy.DefaultTimeout)
	})
}

// TestConnectionLostBeforeServerReportsOperations checks that the proxy does not use a server that closes the
// connection when asked for its supported operations. The missing response must not be taken to mean that the server is
// merely too old to list them.
func TestConnectionLostBeforeServerReportsOperations(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		a := w.servers[0]
		a.mu.Lock()
		a.closeOnFarewell = true
		a.mu.Unlock()
		a.stop()
		a.start()
		synctest.Sleep(time.Minute)
		w.Close()
		if n := strings.Count(w.log.String(), `msg="using server"`); n != 1 {
			t.Errorf("the server became active %d times, want 1", n)
		}
	})
}
