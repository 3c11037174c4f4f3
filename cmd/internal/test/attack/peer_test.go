package attack

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// peerResponseRules describes the valid responses from a node's peer port.
var peerResponseRules = wire.Rules{Response: true, Class: codec.ClassPeer, Ops: 32, MaxPayload: wire.MaxPayload +
	framing.MaxFrameData}

// A peerClient sends node-to-node RPCs on one connection.
type peerClient struct {
	t    *testing.T
	c    net.Conn
	r    *wire.Reader
	next uint32
}

// dialPeerRPC opens a connection for node-to-node RPCs to the given node.
func (m rogueNode) dialPeerRPC(to *daemons.Server) *peerClient {
	m.t.Helper()
	c, err := m.dialTLS(to)
	if err == nil {
		_, err = c.Write([]byte("p" + lengthPrefixed(m.id) + lengthPrefixed(serverID(m.t, to))))
	}
	if err == nil {
		err = c.SetDeadline(time.Now().Add(testutil.Timeout))
	}
	testutil.OK(m.t, err)
	return &peerClient{m.t, c, wire.NewReader(c, peerResponseRules), 0}
}

// send sends a request without waiting for the response.
func (c *peerClient) send(op wire.Op, payload []byte) error {
	c.next++
	_, err := c.c.Write(wire.AppendMessage(nil, &wire.Message{UID: c.next, Op: op, Payload: payload}))
	return err
}

// receive reads the next response and returns its status code and body.
func (c *peerClient) receive() (byte, string) {
	c.t.Helper()
	var m wire.Message
	testutil.OK(c.t, c.r.Read(&m))
	return m.Payload[0], string(m.Payload[1:])
}

func (c *peerClient) roundTrip(op wire.Op, payload []byte) (byte, string) {
	c.t.Helper()
	testutil.OK(c.t, c.send(op, payload))
	return c.receive()
}

// These constants are copied from package raftstore. remove and openSession are kinds of Raft log operations. asksData
// marks a read request that wants the stored data returned.
const (
	remove      = 2
	openSession = 3
	asksData    = 2
)

// encodeOperation encodes an operation in the format of the Raft log. The arguments session, counter and window are the
// fields that let a node recognize a retried write. id is the key of the cache entry.
func encodeOperation(kind byte, session, counter uint64, window uint32, id string) []byte {
	b := binary.BigEndian.AppendUint64([]byte{kind}, session)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, counter), window)
	return append(append(b, byte(len(id))), id...)
}

func asJSON(t *testing.T, v map[string]any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	testutil.OK(t, err)
	return b
}

// TestNonMemberRequests checks that a node with a valid certificate that is not a cluster member cannot execute
// requests, and learns nothing about the stored sessions or the nodes' state.
func TestNonMemberRequests(t *testing.T) {
	testutil.Large(t)
	w := expectUnharmed(t)
	leader, others := cluster.findLeader(t)
	m := outsider(t)
	for _, victim := range []*daemons.Server{leader, others[0]} {
		c := m.dialPeerRPC(victim)
		for what, ask := range map[string]struct {
			op      wire.Op
			payload []byte
		}{
			"read":         {opRead, append(append(make([]byte, 9), asksData), w.planted...)},
			"delete":       {opWrite, encodeOperation(remove, 7, 1, 0, string(w.planted))},
			"open session": {opWrite, encodeOperation(openSession, 7, 0, 0, "")},
			"remove node":  {opDrop, asJSON(t, map[string]any{"name": others[1].Name, "by": m.id})},
			"transfer":     {opTransfer, asJSON(t, map[string]any{"name": others[1].Name, "by": m.id})},
			"change address": {opMove, asJSON(t, map[string]any{"id": serverID(t, others[1]), "address": "127.0.0.1:1",
				"by": m.id})},
			"join": {opJoin, asJSON(t, map[string]any{"id": m.id, "address": "127.0.0.1:1"})},
		} {
			if code, said := c.roundTrip(ask.op, ask.payload); code < 200 || strings.Contains(said, string(planted)) {
				t.Errorf("%s request from a non-member to %s: got %d, %q, want an error", what, victim.Name, code, said)
			}
		}
		if code, said := c.roundTrip(opHello, []byte("{}")); code != 0 || strings.Contains(said, `"sessions":1`) {
			t.Errorf("hello from a non-member to %s: got %d, %s, want 0 and no state", victim.Name, code, said)
		}
	}
}

// TestInventedSessions checks that a node neither applies nor runs out of memory on writes with made-up client session
// IDs. (A client session lets the cluster detect retried writes.) This must hold however many request IDs a write asks
// the node to remember.
func TestInventedSessions(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	leader, _ := cluster.findLeader(t)
	m, _ := rogueMember(t)
	c := m.dialPeerRPC(leader)
	n := scaled(300)
	all := func(what string, payload func(session uint64) []byte) map[byte]int {
		for i := range uint64(n) {
			testutil.OK(t, c.send(opWrite, payload(1000+i)))
		}
		codes := map[byte]int{}
		for range n {
			code, result := c.receive()
			if code == 0 {
				// The RPC succeeded, so count the status of the operation, which is the first byte of the result.
				code = result[0]
			}
			codes[code]++
		}
		t.Logf("%d %s: response codes %v", n, what, codes)
		return codes
	}
	removal := func(window uint32) func(uint64) []byte {
		return func(session uint64) []byte { return encodeOperation(remove, session, uint64(window)+1, window, "none") }
	}
	all("removals with a window of 2^20", removal(1<<20))
	if codes := all("removals with a window of 2^18", removal(1<<18-1)); codes[0] > 0 {
		t.Errorf("%d removals under invented client sessions were applied, want 0", codes[0])
	}
	codes := all("new client sessions", func(session uint64) []byte {
		return encodeOperation(openSession, session, 0, 0, "")
	})
	all("removals under the new client sessions", removal(1<<18-1))
	if codes[0] > 100 {
		t.Errorf("%d client sessions were opened in one burst, want at most 100", codes[0])
	}
}

// TestForgedJoins checks that a flood of forged join requests fails, does not make the leader connect to the address in
// each request, and does not block a leadership transfer.
func TestForgedJoins(t *testing.T) {
	onlyWithMakeAttack(t)
	expectUnharmed(t)
	leader, others := cluster.findLeader(t)
	// This listener stands in for an internal service that the attacker cannot reach directly.
	inside := testutil.Listen(t, "tcp")
	var calls atomic.Int64
	go func() {
		for {
			c, err := inside.Accept()
			if err != nil {
				return
			}
			calls.Add(1)
			defer c.Close() // keep the connection open and never respond
		}
	}()
	var asked sync.WaitGroup
	for i := range scaled(180) {
		m := rogueNode{t, "n9", fmt.Sprintf("n9/%08x", i)}
		if i%2 == 0 {
			// Send every second join request under the name of an existing member. Such a name is allowed to join.
			m = rogueNode{t, others[0].Name, fmt.Sprintf("%s/%08x", others[0].Name, i)}
		}
		c := m.dialPeerRPC(leader)
		testutil.OK(t, c.send(opJoin, asJSON(t, map[string]any{"id": m.id, "address": inside.Addr().String()})))
		asked.Go(func() {
			var a wire.Message
			if err := c.r.Read(&a); err == nil && a.Payload[0] < 200 {
				t.Errorf("forged join of %s succeeded: %q", m.id, a.Payload)
			}
		})
	}
	began := time.Now()
	out, err := cluster.admin("-connect", "UNIX:"+leader.Dir+"/admin.sock", "transfer", others[1].Name)
	if err != nil {
		t.Errorf("leadership transfer during the attack failed: %v: %s", err, out)
	}
	t.Logf("dc_admin transfer took %v; the leader connected %d times", time.Since(began), calls.Load())
	asked.Wait()
	if n := calls.Load(); n > 20 {
		t.Errorf("forged joins made the leader connect %d times, want at most 20", n)
	}
}

// TestOutsiderCannotBootstrap checks that a node with a valid certificate cannot take part in bootstrapping a cluster
// unless it is in the -cluster list.
func TestOutsiderCannotBootstrap(t *testing.T) {
	testutil.Large(t)
	servers, _, _, err := cluster.newNodes(t.TempDir())
	testutil.OK(t, err)
	start := func(s *daemons.Server) {
		testutil.OK(t, s.Start())
		t.Cleanup(s.Kill)
	}
	first := servers[0]
	start(first)
	testutil.Until(t, func() error {
		_, err := first.Status(t.Context())
		return err
	})
	m := outsider(t)
	c := m.dialPeerRPC(first)
	_, said := c.roundTrip(opHello, []byte("{}"))
	var hello struct{ Founding string }
	if err := json.Unmarshal([]byte(said), &hello); err != nil || hello.Founding == "" {
		t.Fatalf("%v: %s", err, said)
	}
	attackUntilLogged(t, first, func() {
		code, said := c.roundTrip(opBootstrap, asJSON(t, map[string]any{"id": m.id, "founding": hello.Founding}))
		if code != 201 {
			t.Errorf("bootstrap request: got %d, %q, want code 201", code, said)
		}
	}, "bootstrap request refused", "from="+m.id)
	for _, s := range servers[1:] {
		start(s)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if _, err := daemons.Leader(ctx, servers); err != nil {
		t.Error(err)
	}
}

// TestRogueMemberCannotRemoveNodes checks that a compromised member cannot make the leader remove healthy nodes, which
// would shut those nodes down.
func TestRogueMemberCannotRemoveNodes(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	leader, others := cluster.findLeader(t)
	m := rogueNode{t, others[0].Name, serverID(t, others[0])}
	c := m.dialPeerRPC(leader)
	for victim, why := range map[*daemons.Server]string{others[1]: " is still reachable",
		leader: " is running and is the leader"} {
		code, said := c.roundTrip(opDrop, asJSON(t, map[string]any{"name": victim.Name, "by": m.id}))
		if code != 201 || !strings.Contains(said, victim.Name+why) {
			t.Errorf("request from %s to remove %s: got %d, %q, want a refusal", m.id, victim.Name, code, said)
		}
	}
}
