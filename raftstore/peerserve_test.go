package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// openListenerNetwork is a Network whose Listen returns a listener that is already open, so that no other process can
// take its port.
type openListenerNetwork struct {
	Network
	listener net.Listener
}

func (n openListenerNetwork) Listen(string) (net.Listener, error) { return n.listener, nil }

// openStandalone opens a standalone node with a peer port, and waits until the node is the leader.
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
	testutil.Eventually(t, "the node leads", s.node.Load().Leads)
	return s
}

// dialPeerPort connects to the peer request handler of s, as another node would. The done channel is closed when s has
// finished serving the connection.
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

// unprovenIndexRequest returns the payload of a read index request that forces the leader to confirm its leadership
// with a quorum. A normal request states the sender's current Raft term, which can count as the confirmation. This
// payload omits the term.
func unprovenIndexRequest() []byte {
	return replica.TermProof{ID: "n2"}.Append(nil)
}

// openWithBlockedQuorumChecks opens a standalone node that pauses whenever it confirms its leadership for a read. At
// each pause, the node sends on the channel "begun" and then waits for a value on the channel "let".
func openWithBlockedQuorumChecks(t *testing.T) (s *Store, begun <-chan struct{}, let chan<- struct{}) {
	t.Helper()
	l, b := make(chan struct{}), make(chan struct{}, 100)
	s = openStandalone(t, func(cfg *Config) {
		cfg.timing = defaultTiming()
		cfg.timing.replica.Clock = 10 * time.Second // keep background quorum checks from interfering with the test
		cfg.hooks.BeforeQuorumCheck = func() {
			b <- struct{}{}
			<-l
		}
	})
	testutil.Eventually(t, "the node is ready", func() bool { return s.Ready() == nil })
	s.node.Load().Log.VotersUnknown()
	return s, b, l
}

// TestServeWaitsForReads checks that Serve on the peer port returns only after the connection's in-flight reads have
// finished, so that no read uses a state machine that is about to be closed.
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
	// Send a third request and wait for its response. By then the store has received both earlier reads.
	if _, err := conn.Do(t.Context(), peerrpc.OpTerm, nil); err != nil {
		t.Fatal(err)
	}
	conn.Close()
	testutil.WaitedFor(t, done, let)
}

// blockingLogHandler is a slog.Handler that blocks any goroutine that logs a membership change. It signals the channel
// "asked", and then waits for a value on the channel "let".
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

// startBlockedMove opens a standalone node and sends it a request to change a member's address. The node blocks while
// handling the request, until the test sends on the channel h.let.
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

// TestCloseWaitsForMembership checks that Close waits for a membership request from another node that is still in
// flight.
func TestCloseWaitsForMembership(t *testing.T) { testutil.Bubble(t, testCloseWaitsForMembership) }

func testCloseWaitsForMembership(t *testing.T) {
	h, s, _ := startBlockedMove(t)
	n, closed := s.node.Load(), make(chan struct{})
	go func() {
		s.Close()
		close(closed)
	}()
	<-n.Context.Done()
	// Close holds maintenanceMu while it closes the replica, so wait until the lock is free.
	testutil.Eventually(t, "the replica is closed", s.maintenanceMu.TryLock)
	s.maintenanceMu.Unlock()
	synctest.Wait()
	testutil.WaitedFor(t, closed, h.let)
}

// TestMembershipIsBounded checks that at most peerrpc.MaxMemberRequests membership requests are in flight, and that
// further requests are told to retry.
func TestMembershipIsBounded(t *testing.T) { testutil.Bubble(t, testMembershipIsBounded) }

func testMembershipIsBounded(t *testing.T) {
	h, s, conn := startBlockedMove(t) // the blocked address change holds up all later membership requests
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
			t.Errorf("request over the limit: got code %d, want CodeRetry", code)
		}
	}
	h.let <- struct{}{}
	for range peerrpc.MaxMemberRequests - 1 {
		<-codes
	}
}

// TestPeerReadRejectsBadIDLength checks that a peer's read request fails immediately if its session ID or key is empty
// or too long. In the request's flag byte, 1 selects a record and 2 asks for the data.
func TestPeerReadRejectsBadIDLength(t *testing.T) { testutil.Bubble(t, testPeerReadRejectsBadIDLength) }

func testPeerReadRejectsBadIDLength(t *testing.T) {
	s, _, let := openWithBlockedQuorumChecks(t)
	defer close(let)
	conn, _ := dialPeerPort(t, s)
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	for what, most := range map[byte]int{0: wire.MaxID, 2: wire.MaxID, 1: wire.MaxKey} {
		for _, n := range []int{0, most + 1, wire.MaxPayload} {
			answer, err := conn.Do(ctx, peerrpc.OpRead, append(append(unprovenIndexRequest(), what),
				make([]byte, n)...))
			if err != nil || answer[0] != peerrpc.CodeFailed {
				t.Errorf("read with flags %d and an ID of %d bytes: got %x, %v", what, n, answer, err)
			}
		}
	}
}
