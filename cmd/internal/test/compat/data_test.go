package compat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/recorded"
	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

const contentsFile = "contents.json"

// forEachArchive calls f in a bubble for each recorded archive whose name starts with prefix. The quick tests cover
// only the last release, so that they do not get slower with each release.
func forEachArchive(t *testing.T, prefix string, f func(t *testing.T, archive string)) {
	t.Helper()
	list, err := filepath.Glob(filepath.Join("testdata", "*", prefix+"*.tar.bz2"))
	testutil.OK(t, err)
	if len(list) == 0 {
		t.Fatalf("no archive name starts with %s", prefix)
	}
	for _, archive := range list {
		name, _ := filepath.Rel("testdata", archive)
		t.Run(strings.TrimSuffix(name, ".tar.bz2"), func(t *testing.T) {
			commit := filepath.Dir(name)
			if commit != releases.Last().Commit {
				testutil.Large(t)
			}
			testutil.Bubble(t, func(t *testing.T) { f(t, archive) })
		})
	}
}

// A node is the configuration and the expected contents of a data directory that an earlier release wrote.
type node struct {
	raftstore.Config
	held contents
}

// nodeIn returns the named node from the archive that was unpacked in dir.
func nodeIn(t *testing.T, dir, name string) node {
	t.Helper()
	held, err := readContents(filepath.Join(dir, contentsFile))
	testutil.OK(t, err)
	n := node{raftstore.Config{Dir: filepath.Join(dir, name), Name: name, DiskReserve: -1}, held}
	if _, err := os.Stat(filepath.Join(n.Dir, "wal")); err == nil {
		n.RaftLog = raftstore.LogWAL
	}
	for _, key := range []string{"key", "key-" + name} {
		if _, err := os.Stat(filepath.Join(dir, key)); err == nil {
			n.Seal = filepath.Join(dir, key)
		}
	}
	return n
}

// open opens the node's store, and closes it when the test ends.
func (n node) open(t *testing.T) *raftstore.Store {
	t.Helper()
	var s *raftstore.Store
	testutil.Until(t, func() (err error) {
		s, err = raftstore.Open(n.Config)
		// Retry on ErrInUse, because another test's child process may still hold the data directory's lock.
		if err != nil && !errors.Is(err, raftstore.ErrInUse) {
			t.Fatal(err)
		}
		return err
	})
	t.Cleanup(func() { s.Close() })
	return s
}

// mustBeIn fails the test unless s has exactly the recorded contents.
func (c *contents) mustBeIn(t *testing.T, s *raftstore.Store, restored bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	testutil.OK(t, c.verify(ctx, s, restored))
	if c.Keyspace != nil {
		testutil.OK(t, c.Keyspace.checkPaged(ctx, s))
	}
	if c.Access != nil {
		testutil.OK(t, c.checkAccess(ctx, s))
		testutil.OK(t, c.checkLimits(ctx, s))
	}
}

func TestDataDirectories(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "one-", func(t *testing.T, archive string) {
		n := nodeIn(t, recorded.Unpack(t, archive), "one")
		s := n.open(t)
		n.held.mustBeIn(t, s, false)
		if got, want := s.Status().ClusterID, n.held.ClusterID; want != "" && got != want {
			t.Errorf("the cluster ID is %q, want %q", got, want)
		}
		if _, err := os.Stat(filepath.Join(n.Dir, "snapshots", "meta.json")); err == nil {
			return
		}
		// Delete the state file, so that the node must replay its whole Raft log.
		n = nodeIn(t, recorded.Unpack(t, archive), "one")
		testutil.OK(t, os.Remove(filepath.Join(n.Dir, "state.db")))
		n.held.mustBeIn(t, n.open(t), false)
	})
}

// TestClusters checks that the current code can start a three-node cluster from files that an earlier release wrote.
// The nodes get new addresses. Every node must serve all the data, even the node that had missed the last writes.
func TestClusters(t *testing.T) {
	testcluster.ChangesAddresses(t)
	t.Parallel()
	forEachArchive(t, "three-", func(t *testing.T, archive string) {
		dir := recorded.Unpack(t, archive)
		var list []raftstore.Node
		for i, name := range []string{"n1", "n2", "n3"} {
			list = append(list, raftstore.Node{Name: name, Address: fmt.Sprint("127.0.0.1:", 7001+i)})
		}
		var held contents
		stores := make(map[string]*raftstore.Store)
		for _, at := range list {
			n := nodeIn(t, dir, at.Name)
			n.Peer, n.Cluster = at.Address, list
			stores[at.Name], held = n.open(t), n.held
		}
		for name, s := range stores {
			t.Log("checking", name)
			held.mustBeIn(t, s, false)
		}
	})
}

// TestRecovery checks that all data can be recovered from a single node of a recorded three-node cluster, with either
// Raft log backend.
func TestRecovery(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "three-", func(t *testing.T, archive string) {
		dir := recorded.Unpack(t, archive)
		for _, name := range []string{"n1", "n2"} {
			n := nodeIn(t, dir, name)
			_, err := offline.Recover(t.Context(), n.Dir, nil, true)
			testutil.OK(t, err)
			n.held.mustBeIn(t, n.open(t), false)
		}
	})
}

func TestBackups(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "backup-", func(t *testing.T, archive string) { checkRestore(t, recorded.Unpack(t, archive)) })
}

// TestBackupsOfFormat15 checks that the backups of version 0.14.0 restore. No other version writes their format number.
func TestBackupsOfFormat15(t *testing.T) {
	t.Parallel()
	for _, seal := range []string{"plain", "sealed"} {
		testutil.RunBubble(t, seal, func(t *testing.T) {
			dir := recorded.Release(t, "0.14.0", "backup-"+seal)
			backup, err := os.ReadFile(filepath.Join(dir, "one.backup"))
			testutil.OK(t, err)
			if !bytes.HasPrefix(backup, []byte("distcache backup 15\n")) {
				t.Fatalf("the %s backup does not have the format number 15", seal)
			}
			checkRestore(t, dir)
		})
	}
}

// checkRestore restores the backup of the archive that was unpacked in dir, and checks the restored data.
func checkRestore(t *testing.T, dir string) {
	t.Helper()
	backup, err := os.Open(filepath.Join(dir, "one.backup"))
	testutil.OK(t, err)
	defer backup.Close()
	info, err := offline.ReadBackup(backup, nil)
	n := nodeIn(t, dir, "new")
	if err != nil || int(info.Sessions) != n.held.items() {
		t.Errorf("ReadBackup: got %+v, %v, want all recorded items", info, err)
	}
	s := n.open(t)
	_, err = backup.Seek(0, 0)
	testutil.OK(t, err)
	_, err = s.Restore(t.Context(), backup, false)
	testutil.OK(t, err)
	// Skip the sessions of an encrypted backup. Each encryption key is valid for one period of time, and the test data
	// was written with the clock set to the year 2100. The keys for those sessions are therefore not valid yet.
	if n.Seal != "" {
		n.held.Sessions = nil
	}
	n.held.mustBeIn(t, s, true)
}

// TestCertificates checks that certificates from an earlier release can be read, and that its CA can still issue new
// certificates.
func TestCertificates(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "certs", func(t *testing.T, archive string) {
		ca := filepath.Join(recorded.Unpack(t, archive), "ca")
		info, err := tlsconf.Show(filepath.Join(ca, "n1"))
		if err != nil || info.Identity != (tlsconf.Identity{Cluster: "distcache", Role: "node", Name: "n1"}) {
			t.Errorf("got %+v, %v", info, err)
		}
		made, err := tlsconf.NewCert(ca, tlsconf.Request{Role: "client", Name: "web1"}, info.NotBefore.Add(time.Hour))
		_, err2 := tlsconf.Show(made)
		testutil.OK(t, errors.Join(err, err2))
	})
}
