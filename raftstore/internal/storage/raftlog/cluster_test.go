package raftlog

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A member is a node of a test Raft cluster whose disk can be made to hang.
type member struct {
	id      raft.ServerID
	address raft.ServerAddress
	disk    *slowDisk
	raft    *raft.Raft
	send    *peernet.Transport
}

// campaign makes the node start an election.
func (m *member) campaign(t *testing.T) {
	t.Helper()
	testutil.OK(t, m.send.Campaign())
}

// A slowDisk is an in-memory log whose writes can be blocked, to simulate a hung disk.
type slowDisk struct {
	memoryLog
	resumed atomic.Pointer[chan struct{}] // closed when the latest hang ends
}

// hang blocks writes until resume is called or the test ends.
func (d *slowDisk) hang(t *testing.T) (resume func()) {
	resumed := make(chan struct{})
	d.resumed.Store(&resumed)
	resume = sync.OnceFunc(func() { close(resumed) })
	t.Cleanup(resume)
	return resume
}

func (d *slowDisk) StoreLog(e *raft.Log) error { return d.StoreLogs([]*raft.Log{e}) }

func (d *slowDisk) StoreLogs(es []*raft.Log) error {
	if resumed := d.resumed.Load(); resumed != nil {
		<-*resumed
	}
	return d.memoryLog.StoreLogs(es)
}

// listener implements raft.StreamLayer on the test's network.
type listener struct {
	net.Listener
	network testutil.Network
}

func (l listener) Dial(target raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	_, address, _ := strings.Cut(string(target), "=")
	return l.network.Dial(context.Background(), address)
}

type nopFSM struct{}

func (nopFSM) Apply(l *raft.Log) any               { return string(l.Data) }
func (nopFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (nopFSM) Restore(r io.ReadCloser) error       { return r.Close() }

// startCluster starts a cluster of n nodes and waits until the node at index 0 is the leader.
func startCluster(t *testing.T, n int) []*member {
	t.Helper()
	var members []*member
	var servers []raft.Server
	for i := range n {
		m := newMember(t, raft.ServerID(rune('a'+i)))
		members = append(members, m)
		servers = append(servers, raft.Server{ID: m.id, Address: m.address})
	}
	testutil.OK(t, members[0].raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
	members[0].campaign(t)
	testutil.Eventually(t, "the first node leads", func() bool { return members[0].raft.State() == raft.Leader })
	testutil.OK(t, members[0].raft.Barrier(0).Error())
	return members
}

func newMember(t *testing.T, id raft.ServerID) *member {
	t.Helper()
	l := listener{testutil.Listen(t, "tcp"), testutil.NetworkOf(t)}
	m := &member{id: id, address: raft.ServerAddress(l.Addr().String()), disk: &slowDisk{memoryLog: newMemoryLog()}}
	cfg := raft.DefaultConfig()
	cfg.LocalID = id
	cfg.LogOutput = io.Discard
	// Long timeouts prevent spontaneous elections. The node that the test tells to campaign then stays the leader.
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = time.Hour, time.Hour, time.Hour
	log := openWithFiles(t, m.disk, Options{Self: serverid.ID(id)})
	network := raft.NewNetworkTransport(l, 2, 5*time.Second, io.Discard)
	m.send = peernet.NewTransport(id, network, peernet.Hooks{Durable: log.WaitDurable})
	var err error
	m.raft, err = raft.NewRaft(cfg, nopFSM{}, log, log, raft.NewInmemSnapshotStore(), m.send)
	testutil.OK(t, err)
	log.Started(func() bool {
		return m.raft.State() == raft.Leader && len(m.raft.GetConfiguration().Configuration().Servers) >= 2
	})
	m.send.Start()
	t.Cleanup(func() {
		if err := m.raft.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		m.send.Close()
	})
	return m
}

func (m *member) last() uint64 {
	last, _ := m.disk.LastIndex()
	return last
}

// TestUnsyncedLeader checks that followers receive entries while the leader's disk hangs, and that the leader's
// unsynced copy does not count toward a quorum.
func TestUnsyncedLeader(t *testing.T) { testutil.Bubble(t, testUnsyncedLeader) }

func testUnsyncedLeader(t *testing.T) {
	for _, n := range []int{2, 3, 5} {
		members := startCluster(t, n)
		leader := members[0]
		// Test both replication modes. Raft waits for each AppendEntries response at first, and pipelines after a few
		// entries.
		for warm := range 2 {
			resume := leader.disk.hang(t)
			before := leader.last()
			var futures []raft.ApplyFuture
			for range 3 {
				futures = append(futures, leader.raft.Apply([]byte("x"), 0))
			}
			want := before + 3
			// Wait for the first entry only. Unless Raft pipelines its requests, it sends further entries only after
			// the leader's blocked disk write has finished.
			testutil.Eventually(t, "the followers have the first entry", func() bool {
				for _, m := range members[1:] {
					if m.last() <= before {
						return false
					}
				}
				return true
			})
			// Force a round trip to the followers, so that Raft has had a chance to process their acknowledgments.
			testutil.OK(t, leader.raft.VerifyLeader().Error())
			synctest.Wait()
			if c := leader.raft.CommitIndex(); c > before {
				t.Errorf("%d nodes, round %d: commit index is %d, but leader's disk ends at %d", n, warm, c, before)
			}
			resume()
			for _, f := range futures {
				testutil.OK(t, f.Error())
			}
			if leader.last() < want {
				t.Errorf("%d nodes: an acknowledged entry is not on the leader's disk", n)
			}
		}
	}
}

// TestUnsyncedOthers checks that an entry is not committed while it is on the leader's disk only.
func TestUnsyncedOthers(t *testing.T) { testutil.Bubble(t, testUnsyncedOthers) }

func testUnsyncedOthers(t *testing.T) {
	members := startCluster(t, 3)
	leader := members[0]
	resume := []func(){members[1].disk.hang(t), members[2].disk.hang(t)}
	f := leader.raft.Apply([]byte("x"), 0)
	testutil.Eventually(t, "the leader has stored the entry", func() bool { return leader.last() >= 4 })
	synctest.Wait()
	if c := leader.raft.CommitIndex(); c >= leader.last() {
		t.Errorf("entry %d was committed without a quorum", c)
	}
	for _, r := range resume {
		r()
	}
	testutil.OK(t, f.Error())
}

// TestLastVoterSyncs has a leader remove the only other voter while the leader's disk hangs. It checks that no entry is
// committed before it is on the leader's disk.
func TestLastVoterSyncs(t *testing.T) { testutil.Bubble(t, testLastVoterSyncs) }

func testLastVoterSyncs(t *testing.T) {
	members := startCluster(t, 2)
	leader := members[0]
	resume := leader.disk.hang(t)
	before := leader.last()
	applied := leader.raft.Apply([]byte("x"), 0)
	removed := leader.raft.RemoveServer(members[1].id, 0, 0)
	testutil.Eventually(t, "the follower has the entry", func() bool { return members[1].last() > before })
	synctest.Wait()
	if c := leader.raft.CommitIndex(); c > before {
		t.Errorf("commit index is %d, but leader's disk ends at %d", c, before)
	}
	resume()
	if applied.Error() != nil || removed.Error() != nil {
		t.Fatal(applied.Error(), removed.Error())
	}
	// A sole voter must fsync each entry before committing it.
	resume = leader.disk.hang(t)
	before = leader.last()
	applied = leader.raft.Apply([]byte("y"), 0)
	synctest.Wait()
	if c := leader.raft.CommitIndex(); c > before {
		t.Errorf("sole voter: commit index is %d, but the disk ends at %d", c, before)
	}
	resume()
	if err := applied.Error(); err != nil || leader.last() <= before {
		t.Errorf("sole voter: last index on disk is %d, error %v; want the new entry on disk", leader.last(), err)
	}
}
