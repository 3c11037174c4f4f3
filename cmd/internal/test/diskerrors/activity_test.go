//go:build linux && amd64

package diskerrors

import "github.com/distcache/distcache/internal/test/syscallfault"

// An activity is what the operator and the clients do while a call fails.
type activity struct {
	name string
	in   []string // in holds the names of the configurations in which the activity runs.
	from *recipe
	// run arms the trial's disk, takes the activity's steps, and judges their result.
	run func(*trial)
	// failsEach lists further kinds of call that are not only sampled; see isRequired.
	failsEach []syscallfault.Call
}

var (
	bothLogs   = []string{"bolt", "wal"}
	everywhere = []string{"bolt", "wal", "seal"}
	onlySealed = []string{"seal"}

	reads    = []syscallfault.Call{syscallfault.Read, syscallfault.Pread}
	keyReads = []syscallfault.Call{syscallfault.Read}
	lookups  = []syscallfault.Call{syscallfault.Stat, syscallfault.Open, syscallfault.Read}
)

var activities = []*activity{
	{name: "first-start", in: everywhere, from: emptyDisk, run: (*trial).firstStart},
	{name: "restart", in: everywhere, from: killedStore, run: (*trial).restart, failsEach: reads},
	{name: "writes", in: bothLogs, from: trimmedStore, run: (*trial).writes},
	{name: "trim", in: bothLogs, from: longLog, run: (*trial).trim},
	{name: "compact", in: bothLogs, from: largeStore, run: (*trial).compact},
	{name: "own-compaction", in: bothLogs, from: fragmentedStore, run: (*trial).ownCompaction},
	{name: "purge", in: everywhere, from: smallStore, run: (*trial).purge},
	{name: "backup", in: everywhere, from: smallStore, run: (*trial).backup},
	{name: "slow-backup", in: bothLogs, from: wideStore, run: (*trial).slowBackup},
	{name: "restore", in: bothLogs, from: smallStore, run: (*trial).restore},
	{name: "restore-discard", in: everywhere, from: smallStore, run: (*trial).restoreDiscard},
	{name: "join", in: bothLogs, from: trimmedStore, run: (*trial).join},
	{name: "catch-up", in: bothLogs, from: trimmedStore, run: (*trial).catchUp},
	{name: "send-snapshot", in: bothLogs, from: trimmedStore, run: (*trial).sendSnapshot, failsEach: reads},
	{name: "convert-log", in: bothLogs, from: killedStore, run: (*trial).convertLog},
	{name: "recover", in: bothLogs, from: killedStore, run: (*trial).recoverCluster},
	{name: "add-ring", in: onlySealed, from: smallStore, run: (*trial).addRing, failsEach: keyReads},
	{name: "drop-ring", in: onlySealed, from: twoRings, run: (*trial).dropRing, failsEach: keyReads},
	{name: "keep-key", in: onlySealed, from: smallStore, run: (*trial).keepKey, failsEach: lookups},
}

// startAndArm starts the node, and arms the disk once the node is idle.
func (tr *trial) startAndArm() {
	tr.must(tr.node.start())
	tr.must(tr.node.awaitFlush())
	tr.disk.Arm()
}
