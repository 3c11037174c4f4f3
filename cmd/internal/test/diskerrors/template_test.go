//go:build linux && amd64

package diskerrors

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/testutil"
)

// These are the names of files on the faulty disk, beside the data directory.
const (
	backupFile = "backup"
	keyFile    = "key"
)

// erasedKey is stored and then deleted, so that a purge has something to erase.
const erasedKey = "erased-user"

var (
	smallKeys = ledger.Keys("small", 120)
	manyKeys  = ledger.Keys("many", 600)
)

// A template holds the files from which the cases of some scenarios start. The cases only read it.
type template struct {
	files      []templateFile
	ledger     *ledger.Ledger
	backedUpAt int64
}

// A templateFile is a directory, or a file that may end with a hole.
type templateFile struct {
	name    string
	info    fs.FileInfo
	written []byte
}

// A recipe fills the disk of a trial, and leaves its node stopped.
type recipe struct{ prepare func(*trial) }

type templateKey struct {
	configuration
	*recipe
}

func (s scenario) templateKey() templateKey { return templateKey{s.configuration, s.activity.from} }

// buildTemplate follows the recipe of s.
func (l *lab) buildTemplate(t *testing.T, s scenario) *template {
	tr := l.newTrial(t, testCase{scenario: s}, l.newPeers(t))
	defer func() {
		if o := tr.close(); tr.verdict != "" {
			t.Fatalf("cannot prepare the files of %s:\n%s", s, o.logs)
		}
	}()
	var clock atomic.Int64
	tr.ledger = ledger.New(func() int64 { return clock.Add(1) })
	tr.random = rand.New(rand.NewPCG(2, 0)) // The cases must not write the same values again.
	if s.isSealed {
		tr.must(tr.node.admin("seal-key", tr.onDisk(keyFile)))
	}
	s.activity.from.prepare(tr)

	made := &template{ledger: tr.ledger, backedUpAt: tr.backedUpAt}
	tr.must(fs.WalkDir(os.DirFS(tr.onDisk("")), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file := templateFile{name: name}
		if file.info, err = entry.Info(); err == nil && !entry.IsDir() {
			file.written, err = testutil.Written(tr.onDisk(name))
		}
		made.files = append(made.files, file)
		return err
	}))
	return made
}

// copyTo gives tr the template's files and ledger.
func (from *template) copyTo(tr *trial) {
	tr.ledger, tr.backedUpAt = from.ledger.Clone(), from.backedUpAt
	for _, file := range from.files {
		path := tr.onDisk(filepath.FromSlash(file.name))
		if file.info.IsDir() {
			tr.must(os.MkdirAll(path, file.info.Mode().Perm()))
			continue
		}
		tr.must(os.WriteFile(path, file.written, file.info.Mode().Perm()))
		tr.must(os.Truncate(path, file.info.Size()))
	}
}

// fill starts the node, and stores small values, large values, and the erased key.
func (tr *trial) fill() {
	n := tr.node
	tr.must(n.start())
	tr.must(n.setRandom(append([]string{erasedKey}, smallKeys...), 200))
	tr.must(n.setRandom(ledger.Keys("large", 3), 100_000))
	tr.must(n.awaitFlush())
	tr.must(n.set(ledger.SameValue([]string{erasedKey, "large0", smallKeys[100]}, ledger.Absent)))
}

// setInSteps is like node.setRandom, but writes about 1 MB per transaction.
func (tr *trial) setInSteps(keys []string, size int) {
	for part := range slices.Chunk(keys, max(1, 1_000_000/size)) {
		tr.must(tr.node.setRandom(part, size))
	}
}

// trimLog empties the Raft log, so that the data are only in the state file.
func (tr *trial) trimLog() { tr.must(tr.node.admin("compact", "-purge")) }

var (
	emptyDisk = &recipe{func(*trial) {}}

	// smallStore also has a backup, from which it differs in several keys.
	smallStore = &recipe{func(tr *trial) {
		tr.fill()
		tr.must(tr.node.admin("backup", tr.onDisk(backupFile)))
		tr.backedUpAt = tr.ledger.Now()
		tr.must(tr.node.setRandom([]string{smallKeys[100], smallKeys[101], "unsaved"}, 70))
		tr.must(tr.node.set(ledger.SameValue(smallKeys[110:], ledger.Absent)))
		tr.node.stop()
	}}

	// killedStore has writes that are only in the Raft log. Its state file's meta pages lead to different items.
	killedStore = &recipe{func(tr *trial) {
		tr.fill()
		tr.must(tr.node.awaitFlush())
		tr.must(tr.node.setRandom(smallKeys[101:], 70))
		tr.node.kill()
	}}

	// trimmedStore can give its data to another node only as a snapshot.
	trimmedStore = &recipe{func(tr *trial) {
		tr.fill()
		tr.trimLog()
		tr.node.stop()
	}}

	// largeStore has more than 16 MiB of data. bbolt extends a file by that much at a time, so a compaction must
	// extend its copy while it copies items.
	largeStore = &recipe{func(tr *trial) {
		tr.fill()
		tr.setInSteps(ledger.Keys("bulk", 290), 62_000)
		tr.trimLog()
		tr.node.stop()
	}}

	// wideStore is larger than the buffers between a node and the reader of its backup.
	wideStore = &recipe{func(tr *trial) {
		tr.fill()
		tr.setInSteps(manyKeys, 3000)
		tr.trimLog()
		tr.node.stop()
	}}

	// longLog has a Raft log of nearly 32 MiB, which is the size of a WAL segment.
	longLog = &recipe{func(tr *trial) {
		tr.node.reserve = spareReserve
		tr.fill()
		for range 33 {
			tr.must(tr.node.setRandom([]string{"hot"}, 1_000_000))
		}
		tr.must(tr.node.setRandom([]string{"hot"}, 10))
		tr.must(tr.node.admin("compact"))
		tr.node.stop()
	}}

	// fragmentedStore has a state file that is mostly free. Its free pages take about 2.5 MB.
	fragmentedStore = &recipe{func(tr *trial) {
		tr.fill()
		tr.trimLog()
		var deleted []string
		for _, key := range ledger.Keys("bulk", 16) {
			tr.must(tr.node.setRandom([]string{key}, 150_000))
			tr.must(tr.node.setRandom([]string{"after-" + key}, 10_000))
			deleted = append(deleted, key)
		}
		tr.must(tr.node.awaitFlush())
		tr.must(tr.node.set(ledger.SameValue(deleted, ledger.Absent)))
		tr.must(tr.node.awaitFlush())
		tr.node.stop()
	}}
)
