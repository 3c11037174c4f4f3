package serve

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A sharingServer serves a protocol in which each request is a line with a key, and the response repeats the key. Each
// call of Do or DoBatch waits until the test releases it.
type sharingServer struct {
	*Server
	t     *testing.T
	seed  maphash.Seed
	calls chan storeCall
}

// A storeCall is a call of Do or DoBatch that has begun.
type storeCall struct {
	name    string // "do" or "batch", followed by the keys
	release chan struct{}
}

// runSharing runs test with a server that executes one shared batch at a time. One request is already in flight, so
// that further reads are shared.
func runSharing(t *testing.T, test func(*sharingServer)) {
	synctest.Test(t, func(t *testing.T) {
		s := &sharingServer{t: t, seed: maphash.MakeSeed(), calls: make(chan storeCall, 1000)}
		var err error
		s.Server, err = New(Config{MaxMessage: maxLine, Ordered: true, Limits: Limits{RequestTimeout: testTimeout},
			Open: func(c *Conn) Session { return sharingSession{s, c} }})
		testutil.OK(t, err)
		defer s.Close()
		s.shared.maxRunners = 1
		s.send("lone")
		s.expect("do lone")
		test(s)
	})
}

// send opens a connection, and sends the requests for keys in one write.
func (s *sharingServer) send(keys ...string) net.Conn {
	client, server := net.Pipe()
	go s.ServeConn(server)
	fmt.Fprintln(client, strings.Join(keys, "\n"))
	synctest.Wait()
	return client
}

// expect checks that exactly one call has begun since the previous check, and that it has the given name. An empty name
// means that no call may have begun.
func (s *sharingServer) expect(name string) (call storeCall) {
	s.t.Helper()
	synctest.Wait()
	if len(s.calls) > 0 {
		call = <-s.calls
	}
	if call.name != name || len(s.calls) > 0 {
		s.t.Fatalf("got the call %q and %d more, want only %q", call.name, len(s.calls), name)
	}
	return call
}

func (s *sharingServer) wantResponse(c net.Conn, want string) {
	s.t.Helper()
	if got, err := bufio.NewReader(testutil.LimitReads(s.t, c)).ReadString('\n'); got != want+"\n" {
		s.t.Errorf("got the response %q, %v, want %q", got, err, want)
	}
}

// await reports a call to the test, and returns true if the test releases the call before ctx is done.
func (s *sharingServer) await(ctx context.Context, name string) bool {
	call := storeCall{name, make(chan struct{})}
	s.calls <- call
	select {
	case <-call.release:
		return true
	case <-ctx.Done():
		return false
	}
}

type sharingSession struct {
	s    *sharingServer
	conn *Conn
}

func (s sharingSession) Next(b []byte) (int, error) {
	key, _, whole := bytes.Cut(b, []byte("\n"))
	if !whole {
		return 0, nil
	}
	r := &sharingRead{s: s.s, key: string(key)}
	r.Leads, r.ShareKey = true, maphash.Bytes(s.s.seed, key)|1
	s.conn.Begin(r, 0)
	return len(key) + 1, nil
}

// A sharingRead is a request of a sharingServer. A batch leaves out the key "left".
type sharingRead struct {
	Call
	s   *sharingServer
	key string
	ok  bool
}

func (r *sharingRead) Do(ctx context.Context) {
	r.ok = r.s.await(ctx, "do "+r.key)
	r.Finish()
}

func (r *sharingRead) DoBatch(ctx context.Context, all []Request) (left []Request) {
	name := "batch"
	for _, one := range all {
		name += " " + one.(*sharingRead).key
	}
	ok := r.s.await(ctx, name)
	for _, one := range all {
		if read := one.(*sharingRead); read.key == "left" {
			left = append(left, read)
		} else {
			read.ok = ok
			read.Finish()
		}
	}
	return left
}

func (r *sharingRead) AppendAnswer(dst []byte) []byte {
	if !r.ok {
		return r.AppendFailure(dst)
	}
	return text(r.key).AppendAnswer(dst)
}

func (r *sharingRead) AppendFailure(dst []byte) []byte { return text("failed").AppendAnswer(dst) }

// TestSharedBatch checks that reads that arrive during a batch are executed by the next call, and that the client of
// the first batch does not delay that call by not reading its response.
func TestSharedBatch(t *testing.T) {
	runSharing(t, func(s *sharingServer) {
		a := s.send("a")
		first := s.expect("batch a")
		b, left, c := s.send("b"), s.send("left"), s.send("c")
		s.expect("")
		s.send("b") // The waiting batch already has this key.
		s.expect("do b")
		close(first.release)
		close(s.expect("batch b left c").release)
		close(s.expect("do left").release)
		for key, conn := range map[string]net.Conn{"a": a, "b": b, "left": left, "c": c} {
			s.wantResponse(conn, key)
		}
	})
}

// TestSharedBatchKeepsOrder checks that a connection's later request waits for its read in a shared batch, and that the
// first request of a pipeline is not shared.
func TestSharedBatchKeepsOrder(t *testing.T) {
	runSharing(t, func(s *sharingServer) {
		c := s.send("a")
		first := s.expect("batch a")
		fmt.Fprintln(c, "b")
		s.expect("")
		close(first.release)
		s.expect("do b")
		s.send("x", "y")
		s.expect("do x")
	})
}

// TestFullSharedBatch checks that a full batch does not wait for the batch that is executing.
func TestFullSharedBatch(t *testing.T) {
	runSharing(t, func(s *sharingServer) {
		s.send("a")
		s.expect("batch a")
		name := "batch"
		for i := range maxSharedReads + 1 {
			if s.send(fmt.Sprint(i)); i < maxSharedReads {
				name += fmt.Sprint(" ", i)
			}
		}
		s.expect(name)
	})
}

// TestStuckSharedBatch checks that the next batch starts beside a batch that does not return, and that batches execute
// one at a time again afterwards.
func TestStuckSharedBatch(t *testing.T) {
	runSharing(t, func(s *sharingServer) {
		s.send("a")
		stuck := s.expect("batch a")
		s.send("b")
		time.Sleep(maxSharedWait) // The clock of synctest is fake.
		second := s.expect("batch b")
		s.send("c")
		close(stuck.release)
		s.expect("")
		close(second.release)
		close(s.expect("batch c").release)
		s.expect("")
		s.send("d")
		s.expect("batch d")
	})
}

// TestSharedBatchOutlivesRequests checks that a read that times out, and a connection that is aborted, do not fail the
// other reads of their batch.
func TestSharedBatchOutlivesRequests(t *testing.T) {
	runSharing(t, func(s *sharingServer) {
		s.send("a")
		first := s.expect("batch a")
		early := s.send("early")
		time.Sleep(maxSharedWait / 2) // The clock of synctest is fake.
		late := s.send("late")
		s.send("aborted")
		aborted := s.shared.waiting.requests[2].call().c
		close(first.release)
		second := s.expect("batch early late aborted")
		aborted.abort()
		s.wantResponse(early, "failed")
		close(second.release)
		s.wantResponse(late, "late")
	})
}

// TestCloseCancelsSharedBatch checks that Close cancels the running batch instead of waiting for its deadline,
// and that the waiting reads are not executed.
func TestCloseCancelsSharedBatch(t *testing.T) {
	runSharing(t, func(s *sharingServer) {
		s.send("a")
		s.expect("batch a")
		s.send("b")
		before := time.Now() // The clock of synctest advances only while all goroutines are blocked.
		s.Close()
		if waited := time.Since(before); waited >= testTimeout {
			s.t.Errorf("Close waited for %v", waited)
		}
		s.expect("")
	})
}
