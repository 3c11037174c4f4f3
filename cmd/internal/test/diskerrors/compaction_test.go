//go:build linux && amd64

package diskerrors

import (
	"slices"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

// compact runs dc_admin compact while a client writes.
func (tr *trial) compact() {
	tr.startAndArm()
	n := tr.node
	command := n.startAdmin("compact")
	tr.await("the compaction to begin", func() bool { return !command.Running() || tr.hasBegunCopy() })
	tr.succeeded(n.change())
	tr.succeeded(tr.exitOf(command))
	tr.succeeded(n.change())
	tr.judge()
}

// hasBegunCopy reports whether the disk has counted a call on a compaction's copy of the state file.
func (tr *trial) hasBegunCopy() bool {
	isOnCopy := func(p syscallfault.Point) bool { return p.File == "n1/state.db.compact" }
	return slices.ContainsFunc(tr.disk.Calls(), isOnCopy)
}

// ownCompaction makes the state file grow in spite of its free pages, on a disk that will soon have no room for a copy.
// The node then compacts the file by itself.
func (tr *trial) ownCompaction() {
	n := tr.node
	free := int64(3 * smallReserve)
	if tr.raftLog == "wal" {
		free += 32 << 20 // The node sets aside the space for a segment.
	}
	tr.disk.ReportFree(free)
	tr.startAndArm()
	// bbolt places values at random, so only a value that exceeds all free pages together is sure to extend the file.
	tr.succeeded(n.setRandom([]string{"huge"}, 2_800_000))
	// The fault may also keep the compaction from starting.
	tr.succeeded(n.await("compact its state file", func() bool {
		return n.hasLogged("the fragmented state file") || tr.disk.HasFailed() && !tr.hasBegunCopy()
	}))
	tr.succeeded(n.change())
	tr.judge()
}

// purge erases a deleted key. If it succeeds, the key must be in no file, even after a power cut.
func (tr *trial) purge() {
	tr.startAndArm()
	n := tr.node
	isPurged := tr.succeeded(n.admin("compact", "-purge"))
	if isPurged {
		tr.checkErased("after the purge")
	}
	tr.succeeded(n.change())
	tr.judge()
	if isPurged {
		tr.checkErased("after a power cut")
	}
}

func (tr *trial) checkErased(when string) {
	file, err := testutil.FileWith(tr.node.data, erasedKey)
	tr.must(err)
	if file != "" {
		tr.fatalf("a false success: %s, %s contains the erased key", when, file)
	}
}
