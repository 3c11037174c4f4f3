package compat

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
)

const contentsFile = "contents.json"

// archives calls f, in parallel, for each recorded archive whose name begins so.
func forEachArchive(t *testing.T, prefix string, f func(t *testing.T, archive string)) {
	t.Helper()
	list, err := filepath.Glob(filepath.Join("testdata", "*", prefix+"*.tar.bz2"))
	testutil.OK(t, err)
	if len(list) == 0 {
		t.Fatalf("no archive is called %s", prefix)
	}
	for _, archive := range list {
		name, _ := filepath.Rel("testdata", archive)
		t.Run(strings.TrimSuffix(name, ".tar.bz2"), func(t *testing.T) {
			t.Parallel()
			f(t, archive)
		})
	}
}

// A node is a recorded node that is opened.
type node struct {
	raftstore.Config
	held contents
}

// nodeIn is the recorded node of a name in an unpacked archive.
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

// open opens a node, which is closed when the test ends.
func (n node) open(t *testing.T) *raftstore.Store {
	t.Helper()
	var s *raftstore.Store
	testutil.Until(t, func() (err error) {
		s, err = raftstore.Open(n.Config)
		if err != nil && !errors.Is(err, raftstore.ErrInUse) { // a program that another test starts may hold it yet
			t.Fatal(err)
		}
		return err
	})
	t.Cleanup(func() { s.Close() })
	return s
}

// has makes sure that a store has all that was recorded.
func (c *contents) mustBeIn(t *testing.T, s *raftstore.Store, restored bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	testutil.OK(t, c.verify(ctx, s, restored))
}

func TestDataDirectories(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "one-", func(t *testing.T, archive string) {
		n := nodeIn(t, unpackRecorded(t, archive), "one")
		n.held.mustBeIn(t, n.open(t), false)
		if _, err := os.Stat(filepath.Join(n.Dir, "snapshots", "meta.json")); err == nil {
			return
		}
		// The whole log again, without the state file.
		n = nodeIn(t, unpackRecorded(t, archive), "one")
		testutil.OK(t, os.Remove(filepath.Join(n.Dir, "state.db")))
		n.held.mustBeIn(t, n.open(t), false)
	})
}

// The nodes of a cluster find each other at new addresses. n3 lacks the end of the log.
func TestClusters(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "three-", func(t *testing.T, archive string) {
		dir := unpackRecorded(t, archive)
		places, err := procs.FreeAddresses(3)
		testutil.OK(t, err)
		var list []raftstore.Node
		for i, name := range []string{"n1", "n2", "n3"} {
			list = append(list, raftstore.Node{Name: name, Address: places[i]})
		}
		for _, at := range list {
			n := nodeIn(t, dir, at.Name)
			n.Peer, n.Cluster = at.Address, list
			s := n.open(t) // until all have been looked at
			t.Run(at.Name, func(t *testing.T) {
				t.Parallel()
				n.held.mustBeIn(t, s, false)
			})
		}
	})
}

// One node of three, with either kind of log, has everything when the others are lost.
func TestRecovery(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "three-", func(t *testing.T, archive string) {
		dir := unpackRecorded(t, archive)
		for _, name := range []string{"n1", "n2"} {
			n := nodeIn(t, dir, name)
			_, err := raftstore.Recover(t.Context(), n.Dir, nil, true)
			testutil.OK(t, err)
			n.held.mustBeIn(t, n.open(t), false)
		}
	})
}

func TestBackups(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "backup-", func(t *testing.T, archive string) {
		dir := unpackRecorded(t, archive)
		backup, err := os.Open(filepath.Join(dir, "one.backup"))
		testutil.OK(t, err)
		defer backup.Close()
		info, err := raftstore.ReadBackup(backup, nil)
		n := nodeIn(t, dir, "new")
		if err != nil || int(info.Sessions) != n.held.items() {
			t.Errorf("the backup has %+v, %v", info, err)
		}
		s := n.open(t)
		_, err = backup.Seek(0, 0)
		testutil.OK(t, err)
		_, err = s.Restore(t.Context(), backup, false)
		testutil.OK(t, err)
		if n.Seal != "" { // the epochs of sealed sessions are too far ahead of the clock
			n.held.Sessions = nil
		}
		n.held.mustBeIn(t, s, true)
	})
}

// A CA goes on making certificates, and those that it made are read.
func TestCertificates(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "certs", func(t *testing.T, archive string) {
		ca := filepath.Join(unpackRecorded(t, archive), "ca")
		info, err := tlsconf.Show(filepath.Join(ca, "n1"))
		if err != nil || info.Identity != (tlsconf.Identity{Cluster: "distcache", Role: "node", Name: "n1"}) {
			t.Errorf("got %+v, %v", info, err)
		}
		made, err := tlsconf.NewCert(ca, tlsconf.Request{Role: "client", Name: "web1"}, info.NotBefore.Add(time.Hour))
		_, err2 := tlsconf.Show(made)
		testutil.OK(t, errors.Join(err, err2))
	})
}
