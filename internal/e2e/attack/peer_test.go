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

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

// answers are those that a peer port gives.
var answers = wire.Rules{Response: true, Class: wire.ClassPeer, Ops: 32, MaxPayload: wire.MaxPayload +
	wire.MaxFrameData}

// A caller makes peer requests on a connection.
type caller struct {
	t    *testing.T
	c    net.Conn
	r    *wire.Reader
	next uint32
}

// call opens a connection for peer requests to a node.
func (m mad) call(to *procs.Server) *caller {
	m.t.Helper()
	c, err := m.secured(to)
	if err == nil {
		_, err = c.Write([]byte("p" + text(m.id) + text(id(m.t, to))))
	}
	if err == nil {
		err = c.SetDeadline(time.Now().Add(testutil.Patience))
	}
	testutil.OK(m.t, err)
	return &caller{m.t, c, wire.NewReader(c, answers), 0}
}

// send sends a request and does not wait for its answer.
func (c *caller) send(op wire.Op, payload []byte) error {
	c.next++
	_, err := c.c.Write(wire.AppendMessage(nil, &wire.Message{UID: c.next, Op: op, Payload: payload}))
	return err
}

// hear is the next answer: its code, and the rest.
func (c *caller) hear() (byte, string) {
	c.t.Helper()
	var m wire.Message
	testutil.OK(c.t, c.r.Read(&m))
	return m.Payload[0], string(m.Payload[1:])
}

func (c *caller) ask(op wire.Op, payload []byte) (byte, string) {
	c.t.Helper()
	testutil.OK(c.t, c.send(op, payload))
	return c.hear()
}

// The kinds of operation, and a read that wants the data, as package raftstore has them.
const (
	remove      = 2
	openSession = 3
	asksData    = 2
)

// operation is one as the log has it: kind, client session, counter, how far back the window reaches, the id.
func operation(kind byte, session, counter uint64, window uint32, id string) []byte {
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

// Whoever is no member has no request carried out, and hears nothing of the sessions and the nodes' state.
func TestRequestsOfNoMember(t *testing.T) {
	w := before(t, 64<<20)
	leader, others := our.leads(t)
	m := outsider(t)
	for _, victim := range []*procs.Server{leader, others[0]} {
		c := m.call(victim)
		for what, ask := range map[string]struct {
			op      wire.Op
			payload []byte
		}{
			"a read":       {opRead, append(append(make([]byte, 9), asksData), w.planted...)},
			"a removal":    {opWrite, operation(remove, 7, 1, 0, string(w.planted))},
			"a session":    {opWrite, operation(openSession, 7, 0, 0, "")},
			"a removal of": {opDrop, asJSON(t, map[string]any{"name": others[1].Name, "by": m.id})},
			"a transfer":   {opTransfer, asJSON(t, map[string]any{"name": others[1].Name, "by": m.id})},
			"a move": {opMove, asJSON(t, map[string]any{"id": id(t, others[1]), "address": "127.0.0.1:1",
				"by": m.id})},
			"to join": {opJoin, asJSON(t, map[string]any{"id": m.id, "address": "127.0.0.1:1"})},
		} {
			if code, said := c.ask(ask.op, ask.payload); code < 200 || strings.Contains(said, string(planted)) {
				t.Errorf("%s of no member, at %s: %d, %q", what, victim.Name, code, said)
			}
		}
		if code, said := c.ask(opHello, []byte("{}")); code != 0 || strings.Contains(said, `"sessions":1`) {
			t.Errorf("%s tells no member its state: %d, %s", victim.Name, code, said)
		}
	}
}

// Removals in the name of invented client sessions leave nothing behind, whatever window they announce.
func TestInventedSessions(t *testing.T) {
	before(t, 300<<20)
	leader, _ := our.leads(t)
	m, _ := member(t)
	c := m.call(leader)
	n := many(300)
	all := func(what string, payload func(session uint64) []byte) map[byte]int {
		for i := range uint64(n) {
			testutil.OK(t, c.send(opWrite, payload(1000+i)))
		}
		codes := map[byte]int{}
		for range n {
			code, result := c.hear()
			if code == 0 {
				code = result[0] // the status of the operation
			}
			codes[code]++
		}
		t.Logf("%d %s: answers %v", n, what, codes)
		return codes
	}
	removal := func(window uint32) func(uint64) []byte {
		return func(session uint64) []byte { return operation(remove, session, uint64(window)+1, window, "none") }
	}
	all("removals with a window of 2^20", removal(1<<20))
	if codes := all("removals with a window of 2^18", removal(1<<18-1)); codes[0] > 0 {
		t.Errorf("%d removals of invented client sessions were carried out", codes[0])
	}
	codes := all("new client sessions", func(session uint64) []byte {
		return operation(openSession, session, 0, 0, "")
	})
	all("removals of these", removal(1<<18-1))
	if codes[0] > 100 {
		t.Errorf("%d client sessions were opened at once", codes[0])
	}
}

// Joins do not make the leader connect to whatever they name, nor say what is there, nor keep the membership's lock.
func TestJoinsDialNowhere(t *testing.T) {
	onlyWithMakeAttack(t)
	before(t, 100<<20)
	leader, others := our.leads(t)
	inside := testutil.Listen(t, "tcp") // a service that the attacker can't reach itself
	var calls atomic.Int64
	go func() {
		for {
			c, err := inside.Accept()
			if err != nil {
				return
			}
			calls.Add(1)
			defer c.Close() // and never answers
		}
	}()
	var asked sync.WaitGroup
	for i := range many(180) {
		m := mad{t, "n9", fmt.Sprintf("n9/%08x", i)}
		if i%2 == 0 {
			m = mad{t, others[0].Name, fmt.Sprintf("%s/%08x", others[0].Name, i)} // may join: it is a member's name
		}
		c := m.call(leader)
		testutil.OK(t, c.send(opJoin, asJSON(t, map[string]any{"id": m.id, "address": inside.Addr().String()})))
		asked.Go(func() {
			var a wire.Message
			if err := c.r.Read(&a); err == nil && a.Payload[0] < 200 {
				t.Errorf("%s joined: %q", m.id, a.Payload)
			}
		})
	}
	began := time.Now()
	out, err := our.admin("-connect", "UNIX:"+leader.Dir+"/admin.sock", "transfer", others[1].Name)
	if err != nil {
		t.Errorf("a transfer meanwhile: %v: %s", err, out)
	}
	t.Logf("dc_admin transfer took %v; the leader connected %d times", time.Since(began), calls.Load())
	asked.Wait()
	if n := calls.Load(); n > 20 {
		t.Errorf("the joins had the leader connect %d times", n)
	}
}

// Whoever has a certificate of a node, and is not one of those that found a cluster, founds none with them.
func TestFounderOfNoCluster(t *testing.T) {
	servers, _, _, err := our.nodes(t.TempDir())
	testutil.OK(t, err)
	start := func(s *procs.Server) {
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
	c := m.call(first)
	_, said := c.ask(opHello, []byte("{}"))
	var hello struct{ Founding string }
	if err := json.Unmarshal([]byte(said), &hello); err != nil || hello.Founding == "" {
		t.Fatalf("%v: %s", err, said)
	}
	says(t, first, func() {
		code, said := c.ask(opFound, asJSON(t, map[string]any{"id": m.id, "founding": hello.Founding}))
		if code != 201 {
			t.Errorf("the answer is %d, %q", code, said)
		}
	}, "request refused: to found a cluster", "from="+m.id)
	for _, s := range servers[1:] {
		start(s)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Patience)
	defer cancel()
	if _, err := procs.Leader(ctx, servers); err != nil {
		t.Error(err)
	}
}

// A member that has gone mad can't have the leader remove those that are well, which would end them.
func TestMadMemberRemovesNobody(t *testing.T) {
	before(t, 64<<20)
	leader, others := our.leads(t)
	m := mad{t, others[0].Name, id(t, others[0])}
	c := m.call(leader)
	for victim, why := range map[*procs.Server]string{others[1]: " answers", leader: " is up, and leads"} {
		code, said := c.ask(opDrop, asJSON(t, map[string]any{"name": victim.Name, "by": m.id}))
		if code != 201 || !strings.Contains(said, victim.Name+why) {
			t.Errorf("%s had %s removed: %d, %q", m.id, victim.Name, code, said)
		}
	}
}
