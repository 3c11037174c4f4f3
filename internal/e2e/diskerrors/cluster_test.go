//go:build linux && amd64

package diskerrors

import (
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore"
)

// connect makes joiner join the cluster of leader when it starts.
func (tr *trial) connect(leader, joiner *node) {
	leader.flags = []string{"-insecure-peer", "-peer", tr.peers[0]}
	joiner.flags = []string{"-insecure-peer", "-peer", tr.peers[1], "-join", tr.peers[0]}
}

func isVoter(s raftstore.Status) bool { return s.Voter }

// join makes a new node receive a snapshot, and become the second voter.
func (tr *trial) join() {
	leader := tr.newNode("n1", filepath.Join(tr.dir, "n1"))
	tr.must(os.Rename(tr.node.data, leader.data))
	tr.node = tr.newNode("n2", tr.onDisk("n2"))
	tr.connect(leader, tr.node)
	tr.must(leader.start())
	tr.disk.Arm()
	if tr.succeeded(tr.node.start()) && tr.succeeded(tr.node.awaitStatus("become a voter", isVoter)) {
		tr.succeeded(tr.node.change())
	}
	tr.judgeWith(leader)
}

// sendSnapshot makes the node flush, and send a snapshot to a new node.
func (tr *trial) sendSnapshot() {
	n, joiner := tr.node, tr.newNode("n2", filepath.Join(tr.dir, "n2"))
	tr.connect(n, joiner)
	tr.must(n.start())
	tr.must(n.change())
	tr.disk.Arm()
	joiner.launch()
	if tr.succeeded(n.await("add a voter", func() bool { return n.hasLogged("is now a voter") })) {
		tr.succeeded(n.change())
	}
	tr.judgeWith(joiner)
}

// judgeWith is like judge, for a cluster that also has the node healthy. Both nodes must end up with the same data.
func (tr *trial) judgeWith(healthy *node) {
	tr.judge()
	healthy.checkWorks("on the other node")
	// The command also fails while a node is catching up. A node whose data differ stops.
	tr.must(healthy.await("verify the cluster", func() bool { return healthy.admin("verify") == nil }))
}
