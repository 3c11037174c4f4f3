//go:build linux && amd64

package diskerrors

import (
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/ledger"
)

func (tr *trial) firstStart() {
	tr.node.reserve = spareReserve
	tr.disk.Arm()
	if tr.succeeded(tr.node.start()) {
		tr.succeeded(tr.node.change())
	}
	tr.judge()
}

// restart replays the Raft log after a crash, and then shuts the node down.
func (tr *trial) restart() {
	tr.disk.Arm()
	if n := tr.node; tr.succeeded(n.start()) {
		if found, err := n.read(); tr.succeeded(err) {
			tr.check("after the faulty start", found)
		}
		tr.succeeded(n.change())
		n.stop()
	}
	tr.judge()
}

// writes makes the node extend its files, and then reuse their pages.
func (tr *trial) writes() {
	n := tr.node
	tr.cutUnusedEnd(filepath.Join(n.data, "state.db"))
	if tr.raftLog == "bolt" {
		tr.cutUnusedEnd(filepath.Join(n.data, "raft.db"))
	}
	tr.startAndArm()
	for range 3 {
		tr.succeeded(n.setRandom(ledger.Keys("growing", 3), 150_000))
		tr.succeeded(n.change())
		tr.succeeded(n.awaitFlush())
	}
	tr.judge()
}

// cutUnusedEnd truncates a bbolt file after its last page. bbolt would otherwise extend it only after 16 MiB of writes.
func (tr *trial) cutUnusedEnd(path string) {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	tr.must(err)
	defer db.Close()
	tr.must(db.View(func(tx *bbolt.Tx) error { return os.Truncate(path, tx.Size()) }))
}

// trim makes the Raft log outgrow a WAL segment, and then deletes its old entries. If the next segment
// cannot be created, the WAL uses its spare segment, and then recycles the old segment.
func (tr *trial) trim() {
	tr.node.reserve = spareReserve
	tr.startAndArm()
	n := tr.node
	tr.succeeded(n.setRandom([]string{"hot"}, 1_000_000))
	tr.succeeded(n.change())
	tr.succeeded(n.admin("compact", "-purge"))
	tr.succeeded(n.change())
	tr.judge()
}
