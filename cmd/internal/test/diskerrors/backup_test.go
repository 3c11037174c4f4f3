//go:build linux && amd64

package diskerrors

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/testutil"
)

// backup replaces an older backup. If the command fails, the file must be one of the two backups.
func (tr *trial) backup() {
	path := tr.onDisk(backupFile)
	older, err := os.ReadFile(path)
	tr.must(err)
	tr.must(tr.node.start())
	tr.must(tr.node.change()) // The backup must first flush this change.
	moment := tr.ledger.Now()
	tr.disk.Arm()
	isDone := tr.succeeded(tr.node.admin("backup", path))
	tr.judge()
	current, err := os.ReadFile(path)
	tr.must(err)
	if isDone || !bytes.Equal(current, older) {
		tr.checkBackup(path, moment)
	}
}

// checkBackup restores the backup at path, and checks that it has all data that the node had at the given moment.
func (tr *trial) checkBackup(path string, moment int64) {
	if err := tr.node.admin("restore", "-discard", path); err != nil {
		tr.fatalf("the backup does not restore: %v", err)
	}
	found, err := tr.node.read()
	tr.must(err)
	if err := tr.ledger.Check(found, moment); err != nil {
		tr.fatalf("in the backup, %v", err)
	}
}

// slowBackup flushes changes while a backup waits for its reader. The changes free many pages that the backup has yet
// to read.
func (tr *trial) slowBackup() {
	n := tr.node
	tr.must(n.start())
	moment := tr.ledger.Now()
	finish := tr.stallBackup()
	tr.disk.Arm()
	for round := range 3 {
		var keys []string
		for i := round; i < len(manyKeys); i += 10 {
			keys = append(keys, manyKeys[i])
		}
		tr.succeeded(n.setRandom(keys, 3000))
		tr.succeeded(n.awaitFlush())
	}
	tr.settle()
	data, err := finish()
	isDone := tr.succeeded(err)
	tr.judge()
	if isDone {
		path := filepath.Join(tr.dir, backupFile)
		tr.must(os.WriteFile(path, data, 0o600))
		tr.checkBackup(path, moment)
	}
}

// stallBackup starts a backup to a pipe, and reads its first byte. finish reads the rest, and returns the whole backup.
func (tr *trial) stallBackup() (finish func() ([]byte, error)) {
	ctx, cancel := context.WithCancel(tr.t.Context())
	cmd := exec.CommandContext(ctx, filepath.Join(tr.bin, "dc_admin"), "-connect", "UNIX:"+tr.node.socket("admin"),
		"backup", "-")
	out, err := cmd.StdoutPipe()
	tr.must(err)
	tr.must(cmd.Start())
	tr.t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // This fails if finish has already waited.
	})
	var data bytes.Buffer
	testutil.Returns(tr.t, "the start of the backup", func() { _, err = io.CopyN(&data, out, 1) })
	tr.must(err)
	return func() ([]byte, error) {
		testutil.Returns(tr.t, "the backup", func() { _, err = io.Copy(&data, out) })
		tr.must(err)
		return data.Bytes(), cmd.Wait()
	}
}

// restore loads a backup into a new node.
func (tr *trial) restore() {
	saved := tr.ledger.ValuesAt(tr.backedUpAt)
	tr.ledger = ledger.New(tr.ledger.Now)
	tr.must(os.RemoveAll(tr.node.data))
	tr.restoreValues(saved)
}

// restoreDiscard replaces the node's data with a backup.
func (tr *trial) restoreDiscard() { tr.restoreValues(tr.ledger.ValuesAt(tr.backedUpAt), "-discard") }

// restoreValues restores the template's backup, which holds the values saved. The ledger accepts all or none of them.
func (tr *trial) restoreValues(saved map[string]string, flags ...string) {
	tr.startAndArm()
	n := tr.node
	tr.succeeded(tr.ledger.Record(saved, func() error {
		return n.admin(append([]string{"restore", tr.onDisk(backupFile)}, flags...)...)
	}))
	tr.succeeded(n.awaitFlush())
	tr.judge()
}
