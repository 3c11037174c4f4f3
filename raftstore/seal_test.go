package raftstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A keyring is a seal key file (for encryption at rest), of which each test node gets its own copy.
type keyring struct {
	t    testing.TB
	path string
}

func newKeyring(t testing.TB, epoch time.Duration) keyring {
	k := keyring{t, filepath.Join(t.TempDir(), "seal.key")}
	if _, err := raftstore.CreateSealKey(k.path, epoch); err != nil {
		t.Fatal(err)
	}
	return k
}

func (k keyring) install(cfg *raftstore.Config) {
	k.t.Helper()
	cfg.Seal = filepath.Join(k.t.TempDir(), "seal.key")
	testutil.CopyFile(k.t, k.path, cfg.Seal)
}

// plainAndSealed runs f in two subtests: one without and one with encryption at rest (sealing). It passes f a function
// that f must apply to each node's Config.
func plainAndSealed(t *testing.T, f func(t *testing.T, change func(*raftstore.Config))) {
	t.Parallel()
	testutil.RunBubble(t, "plain", func(t *testing.T) { f(t, func(*raftstore.Config) {}) })
	testutil.RunBubble(t, "sealed", func(t *testing.T) { f(t, newKeyring(t, time.Hour).install) })
}

// filesContaining returns the base names of the files under dir that contain the given bytes.
func filesContaining(t testing.TB, dir string, what []byte) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var b []byte
			if b, err = testutil.Written(path); bytes.Contains(b, what) {
				files = append(files, filepath.Base(path))
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the running node has just deleted this file
			return nil
		}
		return err
	})
	testutil.OK(t, err)
	return files
}

// TestSealed checks that, with a seal key (encryption at rest), no file of any node contains session data in plaintext,
// and that every node can read the sessions added through any node.
func TestSealed(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind raftstore.LogKind) {
		k := newKeyring(t, time.Hour)
		c := testcluster.Start(t, 3, k.install, func(cfg *raftstore.Config) { cfg.RaftLog = kind })
		for i, n := range c.Running() {
			for j := range 20 {
				add(t, n.Store, 100*i+j)
			}
		}
		all := func() {
			for _, n := range c.Running() {
				for i := range 3 {
					for j := range 20 {
						wantSession(t, n.Store, 100*i+j)
					}
				}
				if s := n.Status(); s.SealedBy == "" || s.Plain != 0 {
					t.Errorf("%s is sealed by %q, %d sessions are not sealed", s.Node, s.SealedBy, s.Plain)
				}
			}
		}
		all()
		c.Agree()
		c.Stop()
		for _, n := range c.Nodes {
			if files := filesContaining(t, n.Config.Dir, []byte("data of ")); len(files) > 0 {
				t.Errorf("%s has session data in %v", n.Config.Name, files)
			}
			if files := filesContaining(t, n.Config.Dir, id(1)); len(files) == 0 {
				// Session IDs are stored unencrypted, so not finding the ID means that the file search is broken.
				t.Errorf("%s has no trace of the session", n.Config.Name)
			}
			n.Start()
		}
		all()
	})
}

// TestLargestSealed checks that a sealed (encrypted) session of the maximum size, with the shortest or the longest ID,
// can be written and read through every node.
func TestLargestSealed(t *testing.T) { testutil.Bubble(t, testLargestSealed) }

func testLargestSealed(t *testing.T) {
	c := testcluster.Start(t, 3, newKeyring(t, time.Hour).install)
	large := bytes.Repeat([]byte("x"), wire.MaxData)
	for i, n := range c.Running() {
		for _, id := range []string{fmt.Sprint(i), strings.Repeat(fmt.Sprint(i), wire.MaxID)} {
			if err := n.Add(ctxFor(t, requestTimeout), []byte(id), large, time.Hour); err != nil {
				t.Fatalf("%s, id of %d bytes: %v", n.Config.Name, len(id), err)
			}
			for _, reader := range c.Running() {
				got, err := reader.Get(ctxFor(t, requestTimeout), []byte(id))
				if err != nil || !bytes.Equal(got, large) {
					t.Errorf("%s: %d bytes, %v", reader.Config.Name, len(got), err)
				}
			}
		}
	}
}

// TestSealingIsTurnedOn checks that encryption at rest can be enabled by a rolling restart, and that older plaintext
// sessions stay readable. A node restarted without the key must report encrypted sessions as missing, and still serve
// plaintext sessions.
func TestSealingIsTurnedOn(t *testing.T) { testutil.Bubble(t, testSealingIsTurnedOn) }

func testSealingIsTurnedOn(t *testing.T) {
	k := newKeyring(t, time.Hour)
	c := testcluster.Start(t, 3)
	add(t, c.Leader().Store, 1)
	for _, name := range []string{"n1", "n2", "n3"} {
		n := c.Nodes[name]
		n.Stop()
		k.install(&n.Config)
		n.Start()
		wantSession(t, n.Store, 1)
	}
	for _, n := range c.Running() {
		waitForRing(t, n, ringIDs(t, k.path)[0])
	}
	add(t, c.Leader().Store, 2)
	for _, n := range c.Running() {
		wantSession(t, n.Store, 1)
		wantSession(t, n.Store, 2)
		testutil.Eventually(t, "one session is not sealed", func() bool { return n.Status().Plain == 1 })
	}
	lost := c.Followers()[0]
	lost.Stop()
	lost.Config.Seal = ""
	lost.Start()
	wantSession(t, lost.Store, 1)
	wantNoSession(t, lost.Store, 2)
	if err := lost.Have(ctxFor(t, requestTimeout), id(2)); err != nil {
		t.Errorf("have: %v", err)
	}
	add(t, lost.Store, 3)
	wantSession(t, c.Leader().Store, 3)
}

// TestSealKeyRefused checks that Open fails with a descriptive error if the seal key file is missing or readable by
// other users.
func TestSealKeyRefused(t *testing.T) {
	k := newKeyring(t, time.Hour)
	cfg := raftstore.Config{Dir: t.TempDir(), Name: "n1"}
	k.install(&cfg)
	testutil.OK(t, os.Chmod(cfg.Seal, 0o644))
	if s, err := raftstore.Open(cfg); err == nil || !strings.Contains(err.Error(), "seal key: "+cfg.Seal) {
		t.Errorf("with a key that others can read: %v", err)
		s.Close()
	}
	cfg.Seal = filepath.Join(t.TempDir(), "none")
	if s, err := raftstore.Open(cfg); err == nil || !strings.Contains(err.Error(), "seal key: ") {
		t.Errorf("without the key: %v", err)
		s.Close()
	}
}
