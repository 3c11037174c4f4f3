//go:build linux && amd64

package diskerrors

import (
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore"
)

// connect makes the joiners join the cluster of leader when they start.
func (tr *trial) connect(leader *node, joiners ...*node) {
	leader.flags = []string{"-insecure-peer", "-peer", tr.peers[0]}
	for i, joiner := range joiners {
		joiner.flags = []string{"-insecure-peer", "-peer", tr.peers[1+i], "-join", tr.peers[0]}
	}
}

// moveOffDisk gives the template's data to a healthy node, and returns that node. The trial's node becomes the new n2.
func (tr *trial) moveOffDisk() *node {
	healthy := tr.newNode("n1", filepath.Join(tr.dir, "n1"))
	tr.must(os.Rename(tr.node.data, healthy.data))
	tr.node = tr.newNode("n2", tr.onDisk("n2"))
	return healthy
}

func isVoter(s raftstore.Status) bool { return s.Voter }

// join makes a new node receive a snapshot, and become the second voter.
func (tr *trial) join() {
	leader := tr.moveOffDisk()
	tr.connect(leader, tr.node)
	tr.must(leader.start())
	tr.disk.Arm()
	if tr.succeeded(tr.node.start()) && tr.succeeded(tr.node.awaitStatus("become a voter", isVoter)) {
		tr.succeeded(tr.node.awaitWrite())
	}
	tr.judgeWith(leader)
}

// catchUp makes a voter that is behind install a snapshot over its state file and its Raft log.
func (tr *trial) catchUp() {
	first := tr.moveOffDisk()
	n, third := tr.node, tr.newNode("n3", filepath.Join(tr.dir, "n3"))
	tr.connect(first, n, third)
	tr.must(first.start())
	n.launch()
	third.launch()
	tr.must(n.awaitStatus("become a voter", isVoter))
	tr.must(third.awaitStatus("become a voter", isVoter))
	n.stop()
	tr.must(first.awaitWrite())
	for _, healthy := range []*node{first, third} {
		tr.must(healthy.await("trim its Raft log", func() bool { return healthy.admin("compact", "-purge") == nil }))
	}
	tr.disk.Arm()
	if tr.succeeded(n.start()) {
		tr.succeeded(n.awaitWrite())
		tr.succeeded(n.awaitFlush())
	}
	tr.judgeWith(first)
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
		tr.succeeded(n.awaitWrite())
	}
	tr.judgeWith(joiner)
}

// judgeWith is like judge, for a cluster that also has the node healthy. All nodes must end up with the same data.
func (tr *trial) judgeWith(healthy *node) {
	tr.judge()
	healthy.checkWorks("on the other node")
	// The command also fails while a node is catching up. A node whose data differ stops.
	tr.must(healthy.await("verify the cluster", func() bool { return healthy.admin("verify") == nil }))
}
