package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// listening is a network whose listener is open already, so that no other process can take its port.
type openListenerNetwork struct {
	Network
	listener net.Listener
}

func (n openListenerNetwork) Listen(string) (net.Listener, error) { return n.listener, nil }

// alone opens a node that stands alone, with a peer port.
func openStandalone(t *testing.T, change ...func(*Config)) *Store {
	t.Helper()
	network := testutil.NetworkOf(t)
	l, err := network.Listen("127.0.0.1:0")
	testutil.OK(t, err)
	t.Cleanup(func() { l.Close() })
	cfg := Config{Dir: t.TempDir(), Name: "n1", Peer: l.Addr().String(), DiskReserve: -1,
		Network: openListenerNetwork{network, l}}
	for _, f := range change {
		f(&cfg)
	}
	s, err := Open(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { s.Close() })
	testutil.Eventually(t, "the node leads", s.Leads)
	return s
}

// served connects to the store as another node does. done is closed when the store has done with the connection.
func dialPeerPort(t *testing.T, s *Store) (conn *client.Conn, done <-chan struct{}) {
	t.Helper()
	ours, theirs := net.Pipe()
	c := make(chan struct{})
	go func() {
		s.peerPort.Serve(theirs, s.node.Load().ID, "")
		close(c)
	}()
	conn = client.NewConn(ours, client.ConnConfig{Rules: peerrpc.Responses, MaxInFlight: 1 << 10})
	t.Cleanup(func() {
		conn.Close()
		<-c
	})
	return conn, c
}

// unproven asks for a read index, from a node whose word is not enough.
func unprovenIndexRequest() []byte {
	return replica.TermProof{ID: "n2"}.Append(nil)
}

// holding is alone. The store's read rounds last until they are let go; begun tells of each.
func openWithBlockedQuorumChecks(t *testing.T) (s *Store, begun <-chan struct{}, let chan<- struct{}) {
	t.Helper()
	l, b := make(chan struct{}), make(chan struct{}, 100)
	s = openStandalone(t, func(cfg *Config) {
		cfg.timing = defaultTiming()
		cfg.timing.replica.Clock = 10 * time.Second // when it is ready, the node itself asks as seldom
		cfg.hooks.BeforeQuorumCheck = func() {
			b <- struct{}{}
			<-l
		}
	})
	testutil.Eventually(t, "the node has found itself ready", func() bool { return s.Ready() == nil })
	s.node.Load().Log.VotersUnknown()
	return s, b, l
}

// When a connection has been served its reads have ended, and none is at work on a state that is about to be closed.
func TestServeWaitsForReads(t *testing.T) { testutil.Bubble(t, testServeWaitsForReads) }

func testServeWaitsForReads(t *testing.T) {
	s, begun, let := openWithBlockedQuorumChecks(t)
	conn, done := dialPeerPort(t, s)
	for _, q := range []struct {
		op   wire.Op
		more string
	}{{peerrpc.OpIndex, ""}, {peerrpc.OpRead, "\x00id"}} {
		if _, err := conn.Start(q.op, append(unprovenIndexRequest(), q.more...), func([]byte, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	<-begun
	if _, err := conn.Do(t.Context(), peerrpc.OpTerm, nil); err != nil { // by whose answer the store has taken both reads
		t.Fatal(err)
	}
	conn.Close()
	testutil.WaitedFor(t, done, let)
}

// A blockingLogHandler holds whoever logs a change of membership.
type blockingLogHandler struct {
	slog.Handler
	asked, let chan struct{}
}

func (h blockingLogHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h blockingLogHandler) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "membership") {
		h.asked <- struct{}{}
		<-h.let
	}
	return nil
}

// startBlockedMove has a node carry out a change of its membership, which goes on when h.let gets something.
func startBlockedMove(t *testing.T) (h blockingLogHandler, s *Store, conn *client.Conn) {
	h = blockingLogHandler{slog.DiscardHandler, make(chan struct{}), make(chan struct{})}
	s = openStandalone(t, func(cfg *Config) { cfg.Logger = slog.New(h) })
	conn, _ = dialPeerPort(t, s)
	move := fmt.Appendf(nil, `{"id":%q,"address":%q}`, s.dir.Identity().ID(), s.cfg.Advertise)
	_, err := conn.Start(peerrpc.OpMove, move, func([]byte, error) {})
	testutil.OK(t, err)
	<-h.asked
	return h, s, conn
}

// When a store has been closed nothing of it goes on, not even what another node's change of membership waits for.
func TestCloseWaitsForMembership(t *testing.T) {
	h, s, _ := startBlockedMove(t)
	n, closed := s.node.Load(), make(chan struct{})
	go func() {
		s.Close()
		close(closed)
	}()
	<-n.Context.Done()
	for !s.maintenanceMu.TryLock() { // until the node is closed
		runtime.Gosched()
	}
	s.maintenanceMu.Unlock()
	testutil.WaitedFor(t, closed, h.let)
}

// Those who ask about membership can't have any number of questions under way.
func TestMembershipIsBounded(t *testing.T) { testutil.Bubble(t, testMembershipIsBounded) }

func testMembershipIsBounded(t *testing.T) {
	h, s, conn := startBlockedMove(t) // one, for which the others wait
	codes := make(chan byte, 2*peerrpc.MaxMemberRequests)
	for range 2*peerrpc.MaxMemberRequests - 1 {
		_, err := conn.Start(peerrpc.OpMember, []byte(`{"id":"`+s.node.Load().ID+`"}`), func(b []byte, err error) {
			if err != nil || len(b) == 0 {
				t.Errorf("%x, %v", b, err)
				b = []byte{peerrpc.CodeFailed}
			}
			codes <- b[0]
		})
		testutil.OK(t, err)
	}
	for range peerrpc.MaxMemberRequests {
		if code := <-codes; code != peerrpc.CodeRetry {
			t.Errorf("one too many was answered with %d", code)
		}
	}
	h.let <- struct{}{}
	for range peerrpc.MaxMemberRequests - 1 {
		<-codes
	}
}

// A read that carries more than an id is not kept. Of the first byte, 1 is for a record and 2 for the data.
func TestPeerReadRejectsBadIDLength(t *testing.T) { testutil.Bubble(t, testPeerReadRejectsBadIDLength) }

func testPeerReadRejectsBadIDLength(t *testing.T) {
	s, _, let := openWithBlockedQuorumChecks(t)
	defer close(let)
	conn, _ := dialPeerPort(t, s)
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	for what, most := range map[byte]int{0: wire.MaxID, 2: wire.MaxID, 1: wire.MaxKey} {
		for _, n := range []int{0, most + 1, wire.MaxPayload} {
			answer, err := conn.Do(ctx, peerrpc.OpRead, append(append(unprovenIndexRequest(), what), make([]byte, n)...))
			if err != nil || answer[0] != peerrpc.CodeFailed {
				t.Errorf("question %d with an id of %d bytes: %x, %v", what, n, answer, err)
			}
		}
	}
}
