package attack

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A rogueNode is an attacker that holds a valid node certificate and sends arbitrary messages.
type rogueNode struct {
	t    *testing.T
	cert string // the node name on the attacker's certificate
	id   string // the Raft server ID that the attacker claims
}

// connHeader returns the header that opens a Raft connection to the node whose server ID is to.
func (m rogueNode) connHeader(to string) []byte {
	address := "127.0.0.1:1"
	// Announce the real address of the impersonated member, because nodes reject a member with any other address.
	for _, s := range cluster.servers {
		if s.Name == m.cert {
			address = s.Peer
		}
	}
	return []byte("R" + lengthPrefixed(m.id) + lengthPrefixed(address) + lengthPrefixed(to))
}

// dialTLS connects to a node's peer port and completes the TLS handshake.
func (m rogueNode) dialTLS(to *daemons.Server) (net.Conn, error) {
	c, err := net.Dial("tcp", to.Peer)
	if err != nil {
		return nil, err
	}
	m.t.Cleanup(func() { c.Close() })
	s := tls.Client(c, unverifiedTLS(loadCert(m.t, "ca", m.cert)))
	return s, s.HandshakeContext(m.t.Context())
}

// dialRaft opens a Raft connection to the given node and sends the connection header.
func (m rogueNode) dialRaft(to *daemons.Server) net.Conn {
	m.t.Helper()
	c, err := m.dialTLS(to)
	if err == nil {
		_, err = c.Write(m.connHeader(serverID(m.t, to)))
	}
	testutil.OK(m.t, err)
	return c
}

// A streamLayer implements raft.StreamLayer, and dials by calling open.
type streamLayer struct {
	net.Listener
	open func() (net.Conn, error)
}

func (s streamLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return s.open() }

func (m rogueNode) transport(to *daemons.Server) *raft.NetworkTransport {
	m.t.Helper()
	tr := raft.NewNetworkTransport(streamLayer{testutil.Listen(m.t, "tcp"), func() (net.Conn, error) {
		c, err := m.dialTLS(to)
		if err == nil {
			_, err = c.Write(m.connHeader(serverID(m.t, to)))
		}
		return c, err
	}}, 1, 10*time.Second, io.Discard)
	m.t.Cleanup(func() { tr.Close() })
	return tr
}

func (m rogueNode) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(m.id), Addr: []byte(m.id)}
}

// rogueMember returns an attacker that impersonates one follower. It also returns the other two nodes, which are the
// targets of the attack.
func rogueMember(t *testing.T) (rogueNode, daemons.Cluster) {
	t.Helper()
	_, others := cluster.findLeader(t)
	m := others[0]
	var victims daemons.Cluster
	for _, s := range cluster.servers {
		if s != m {
			victims = append(victims, s)
		}
	}
	return rogueNode{t, m.Name, serverID(t, m)}, victims
}

// outsider returns an attacker that has a valid node certificate but is not a cluster member.
func outsider(t *testing.T) rogueNode { return rogueNode{t, "n9", "n9/00000009"} }

// TestForgedRequests checks that nodes reject Raft requests that contain undecodable entries, would overwrite committed
// entries, or come from a non-member.
func TestForgedRequests(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	m, victims := rogueMember(t)
	for _, victim := range victims {
		st, err := victim.Status(t.Context())
		testutil.OK(t, err)
		for who, by := range map[string]rogueNode{"a member": m, "a non-member": outsider(t)} {
			tr := by.transport(victim)
			var resp raft.AppendEntriesResponse
			for what, req := range map[string]*raft.AppendEntriesRequest{
				"garbage that replaces the first entry": {RPCHeader: by.header(), Term: st.Term + 1000,
					Entries: []*raft.Log{{Index: 1, Term: st.Term + 1000, Data: []byte("nonsense")}}},
				"an append that truncates committed entries": {RPCHeader: by.header(), Term: st.Term + 1000,
					Entries: []*raft.Log{{Index: 1, Term: st.Term + 1000, Type: raft.LogNoop}}},
				"the maximum term": {RPCHeader: by.header(), Term: 1<<64 - 1},
				"an invalid configuration": {RPCHeader: by.header(), Term: st.Term, PrevLogEntry: st.LastIndex,
					PrevLogTerm: st.Term, Entries: []*raft.Log{{Index: st.LastIndex + 1, Term: st.Term,
						Type: raft.LogConfiguration, Data: []byte{0xc1}}}},
			} {
				if err := tr.AppendEntries("", "", req, &resp); err == nil {
					t.Errorf("%s from %s: %s accepted it, want an error", what, who, victim.Name)
				}
			}
		}
		attackUntilLogged(t, victim, func() {}, "a node's Raft request was refused", "from="+m.id)
		by := outsider(t)
		tr := by.transport(victim)
		var vote raft.RequestVoteResponse
		if err := tr.RequestVote("", "", &raft.RequestVoteRequest{RPCHeader: by.header(), Term: st.Term + 1,
			LeadershipTransfer: true}, &vote); err == nil && vote.Granted {
			t.Errorf("%s granted its vote to a non-member", victim.Name)
		}
		if err := tr.AppendEntries("", "", &raft.AppendEntriesRequest{RPCHeader: by.header(), Term: st.Term + 1},
			new(raft.AppendEntriesResponse)); err == nil {
			t.Errorf("%s accepted a non-member as its leader", victim.Name)
		}
		if err := tr.TimeoutNow("", "", &raft.TimeoutNowRequest{RPCHeader: by.header()},
			new(raft.TimeoutNowResponse)); err == nil {
			t.Errorf("%s accepted TimeoutNow from a non-member", victim.Name)
		}
	}
}

// request returns the start of a MessagePack-encoded Raft request: the RPC type, and a map whose first field is the
// sender's ID.
func (m rogueNode) request(kind byte) []byte {
	b := append([]byte{kind, 0x83, 0xa2}, "ID"...)
	return append(append(b, 0xc4, byte(len(m.id))), m.id...)
}

// field returns the name and header of a MessagePack binary field that announces n bytes of data.
func field(name string, n uint32) []byte {
	b := append([]byte{0xa0 | byte(len(name))}, name...)
	return binary.BigEndian.AppendUint32(append(b, 0xc6), n)
}

// TestHugeRequests checks that a node rejects Raft requests with fields of 512 MiB or 4 GiB before it allocates memory
// for them.
func TestHugeRequests(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	m, victims := rogueMember(t)
	victim, chunk := victims[0], make([]byte, 1<<20)
	var all sync.WaitGroup
	for _, by := range []rogueNode{m, outsider(t)} {
		for i := range scaled(12) {
			c := by.dialRaft(victim)
			begin := append(by.request(0), field("Addr", []uint32{512 << 20, 1<<32 - 1, 19 << 20}[i%3])...)
			all.Go(func() {
				if _, err := c.Write(begin); err != nil {
					return
				}
				for range 512 {
					if _, err := c.Write(chunk); err != nil {
						return
					}
				}
				t.Errorf("%s accepted a 512 MiB request from %s", victim.Name, by.cert)
			})
		}
	}
	all.Wait()
	attackUntilLogged(t, victim, func() {}, "connection dropped", "from="+m.id, "of 20971520 bytes")
}

// TestHugeSnapshot checks that a node rejects a snapshot that announces an impossible size, and does not install a 2
// GiB snapshot of zeros.
func TestHugeSnapshot(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	m, victims := rogueMember(t)
	for _, victim := range victims {
		attackUntilLogged(t, victim, func() {
			c := m.dialRaft(victim)
			// Announce a snapshot of 2^62 bytes, more than any disk holds.
			b := append(m.request(2), "\xa4Size\xcf\x40\x00\x00\x00\x00\x00\x00\x00"...)
			if _, err := c.Write(b); err != nil {
				t.Fatal(err)
			}
			expectSilentClose(t, "a snapshot of 2^62 bytes", c)
		}, "connection dropped", "from="+m.id, "a snapshot of 4611686018427387904 bytes")
		// Send a 2 GiB snapshot for a log index that does not exist yet.
		st, err := victim.Status(t.Context())
		testutil.OK(t, err)
		conf := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(m.id),
			Address: "127.0.0.1:1"}}})
		req := &raft.InstallSnapshotRequest{RPCHeader: m.header(), SnapshotVersion: 1, Term: st.Term,
			LastLogIndex: st.LastIndex + 10, LastLogTerm: st.Term, Configuration: conf, Size: 2 << 30}
		sent := &countingReader{Reader: zeros{}}
		var resp raft.InstallSnapshotResponse
		err = m.transport(victim).InstallSnapshot("", "", req, &resp, io.LimitReader(sent, 2<<30))
		if err == nil && resp.Success {
			t.Errorf("%s installed a snapshot of zeros", victim.Name)
		}
		t.Logf("%s: %v, after %d MiB of a snapshot of 2 GiB", victim.Name, err, sent.n>>20)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

type countingReader struct {
	io.Reader
	n int
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += n
	return n, err
}

// TestManyConnections checks that connections that stall at any stage of their setup do not use up a node's file
// descriptors.
func TestManyConnections(t *testing.T) {
	onlyWithMakeAttack(t)
	expectUnharmed(t)
	m, victims := rogueMember(t)
	victim := victims[0]
	to := serverID(t, victim)
	open := func(what string, n int, f func() (net.Conn, error)) {
		for range n {
			_, _ = f() // Ignore errors, because the node may close new connections to stay within its connection limit.
		}
		t.Logf("%d connections %s: %s has %d open files", n, what, victim.Name, countOpenFiles(t, victim))
	}
	plain := func(first string) func() (net.Conn, error) {
		return func() (net.Conn, error) {
			c := dial(t, "tcp", victim.Peer)
			_, err := io.WriteString(c, first)
			return c, err
		}
	}
	open("that send nothing", scaled(1100), plain(""))
	open("that stop after a type byte", scaled(1100), plain("R"))
	// These bytes are the start of a 512-byte ClientHello.
	open("that stop within the handshake", scaled(1100), plain("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"))
	for who, by := range map[string]rogueNode{"a member": m, "a non-member": outsider(t)} {
		for what, sent := range map[string][]byte{
			"the type byte":             {'R'},
			"the beginning of requests": append(by.connHeader(to), by.request(0)[:4]...),
		} {
			open("of "+who+" that stop after "+what, scaled(300), func() (net.Conn, error) {
				c, err := by.dialTLS(victim)
				if err == nil {
					_, err = c.Write(sent)
				}
				return c, err
			})
		}
	}
	if n := countOpenFiles(t, victim); n > 400 {
		t.Errorf("%s has %d open files, want at most 400", victim.Name, n)
	}
}

// countOpenFiles returns the number of file descriptors that s has open.
func countOpenFiles(t *testing.T, s *daemons.Server) int {
	t.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.Pid()))
	testutil.OK(t, err)
	return len(list)
}
