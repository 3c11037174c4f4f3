//go:build linux && amd64

package diskerrors

import "github.com/distcache/distcache/internal/test/syscallfault"

func (tr *trial) convertLog() {
	n := tr.node
	n.raftLog = map[string]string{"bolt": "wal", "wal": "bolt"}[n.raftLog]
	tr.runOffline("convert-log", "-data", n.data, "-to", n.raftLog)
}

func (tr *trial) recoverCluster() { tr.runOffline("recover", "-data", tr.node.data, "-yes") }

// runOffline runs a command of dc_admin that promises to finish its job when it is repeated.
func (tr *trial) runOffline(args ...string) {
	tr.disk.Arm()
	isDone := tr.succeeded(tr.node.admin(args...))
	tr.disk.Heal()
	if tr.fault.Mode == syscallfault.Cut || tr.chooses(1) {
		tr.must(tr.disk.Reboot())
	}
	if !isDone {
		if err := tr.node.admin(args...); err != nil {
			tr.fatalf("the command cannot be repeated: %v", err)
		}
	}
	tr.judge()
}
