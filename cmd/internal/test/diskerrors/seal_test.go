//go:build linux && amd64

package diskerrors

import (
	"strings"
	"syscall"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/raftstore"
)

// twoRings has a key file whose older key ring is no longer needed.
var twoRings = &recipe{func(tr *trial) {
	tr.fill()
	tr.must(tr.node.admin("seal-key", tr.onDisk(keyFile), "-add"))
	tr.must(tr.reloadKeys(daemons.OlderRingsCanGo))
	tr.node.stop()
}}

// addRing rotates the seal key, which makes the node encrypt all records again.
func (tr *trial) addRing() {
	tr.startAndArm()
	tr.changeKeys(daemons.OlderRingsCanGo, "-add")
}

// dropRing removes the older key ring.
func (tr *trial) dropRing() {
	tr.startAndArm()
	var older string
	tr.must(tr.node.awaitStatus("release the older key ring", func(s raftstore.Status) bool {
		older, _, _ = strings.Cut(s.SealedBy, ":")
		return daemons.OlderRingsCanGo(s)
	}))
	tr.changeKeys(func(s raftstore.Status) bool { return len(strings.Fields(s.SealedBy)) == 1 }, "-drop", older)
}

// changeKeys runs dc_admin seal-key with the given flags, and waits for the status that the change must lead to.
func (tr *trial) changeKeys(isDone func(raftstore.Status) bool, flags ...string) {
	n := tr.node
	if tr.succeeded(n.admin(append([]string{"seal-key", tr.onDisk(keyFile)}, flags...)...)) {
		tr.succeeded(tr.reloadKeys(isDone))
	} else {
		n.signal(syscall.SIGHUP) // The command may have replaced the file in spite of its failure.
	}
	tr.succeeded(n.change())
	tr.succeeded(n.awaitFlush())
	tr.judge()
}

// reloadKeys makes the node read its key file, until isDone accepts its status.
func (tr *trial) reloadKeys(isDone func(raftstore.Status) bool) error {
	n := tr.node
	n.signal(syscall.SIGHUP)
	return n.awaitStatus("use the changed key file", func(s raftstore.Status) bool {
		if tr.disk.HasFailed() { // The node may have been unable to read the file.
			n.signal(syscall.SIGHUP)
		}
		return isDone(s)
	})
}

// keepKey runs two commands that must refuse to replace the key file.
func (tr *trial) keepKey() {
	tr.startAndArm()
	for _, command := range []string{"seal-key", "backup"} {
		if tr.node.admin(command, tr.onDisk(keyFile)) == nil {
			tr.fatalf("dc_admin %s has replaced the key file", command)
		}
	}
	tr.judge()
}
