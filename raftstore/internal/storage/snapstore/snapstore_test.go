package snapstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

func live(content string) Live {
	return func() (int64, io.ReadCloser, error) {
		return int64(len(content)), io.NopCloser(strings.NewReader(content)), nil
	}
}

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir, live("live"))
	testutil.OK(t, err)
	return s
}

var configuration = raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "127.0.0.1:1"}}}

func create(t *testing.T, s *Store, index uint64) *Sink {
	t.Helper()
	k, err := s.Create(1, index, 2, configuration, 1, nil)
	testutil.OK(t, err)
	return k.(*Sink)
}

func receive(t *testing.T, s *Store, index uint64, content string) {
	t.Helper()
	k := create(t, s, index)
	if _, err := io.Copy(k, strings.NewReader(content)); err != nil {
		t.Fatal(err)
	}
	testutil.OK(t, k.Close())
}

// content returns the contents of the newest snapshot, and fails the test unless that snapshot is at index.
func content(t *testing.T, s *Store, index uint64) string {
	t.Helper()
	metas, err := s.List()
	if err != nil || len(metas) != 1 || metas[0].Index != index {
		t.Fatalf("list: %v, %v", metas, err)
	}
	m, r, err := s.Open(metas[0].ID)
	testutil.OK(t, err)
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil || m.Size != int64(len(b)) || len(m.Configuration.Servers) != 1 || m.Term != 2 {
		t.Fatalf("open: %+v, %d bytes, %v", m, len(b), err)
	}
	return string(b)
}

func TestLocalSnapshotIsTheLiveFile(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	if metas, err := s.List(); err != nil || len(metas) != 0 {
		t.Fatalf("an empty store lists %v, %v", metas, err)
	}
	k := create(t, s, 7)
	k.MarkLocal()
	testutil.OK(t, k.Close())
	for range 2 {
		if got := content(t, s, 7); got != "live" {
			t.Fatalf("unexpected snapshot contents %q", got)
		}
		s = open(t, dir)
	}
}

func TestReceivedSnapshotKeepsItsBytesUntilInstalled(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	receive(t, s, 9, "received")
	for range 2 {
		if got := content(t, s, 9); got != "received" {
			t.Fatalf("unexpected snapshot contents %q", got)
		}
		if s.Pending() == "" {
			t.Fatal("Pending is empty, want the received file")
		}
		s = open(t, dir)
	}
	k := create(t, s, 10)
	k.MarkLocal()
	if err := k.Close(); err == nil {
		t.Fatal("a local snapshot replaced a received snapshot that was not installed")
	}
	testutil.OK(t, s.Installed(9))
	for range 2 {
		if got := content(t, s, 9); got != "live" || s.Pending() != "" {
			t.Fatalf("unexpected snapshot contents %q, pending %q", got, s.Pending())
		}
		s = open(t, dir)
	}
}

// TestLocalSnapshotIsOvertaken checks that a local snapshot does not replace a newer snapshot that was received while
// the local one was in progress.
func TestLocalSnapshotIsOvertaken(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	k := create(t, s, 7)
	receive(t, s, 9, "received")
	testutil.OK(t, s.Installed(12))
	k.MarkLocal()
	if err := k.Close(); err == nil {
		t.Error("an older local snapshot replaced a newer received snapshot")
	}
	for range 2 {
		if got := content(t, s, 9); got != "live" || s.Ahead() != 12 {
			t.Fatalf("unexpected snapshot contents %q, ahead %d", got, s.Ahead())
		}
		s = open(t, dir)
	}
	k = create(t, s, 9) // a local snapshot at the same index is accepted
	k.MarkLocal()
	testutil.OK(t, k.Close())
}

func TestCanceledAndInterrupted(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	receive(t, s, 3, "first")
	k := create(t, s, 4)
	if _, err := k.Write([]byte("half")); err != nil {
		t.Fatal(err)
	}
	testutil.OK(t, k.Cancel())
	if err := k.Close(); err != nil {
		t.Fatal("close after cancel:", err)
	}
	k = create(t, s, 5) // never closed, to simulate a crash during the transfer
	if _, err := k.Write([]byte("half")); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	if got := content(t, s, 3); got != "first" {
		t.Fatalf("unexpected snapshot contents %q", got)
	}
	if _, err := os.Stat(filepath.Join(dir, incomingFile)); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the interrupted transfer's file was not removed (%v)", err)
	}
	if err := create(t, s, 6).Close(); err == nil {
		t.Fatal("an empty snapshot was accepted")
	}
}

// TestFailedClose checks that the previous snapshot remains the newest if a received file cannot be renamed or
// meta.json cannot be written.
func TestFailedClose(t *testing.T) {
	for _, inTheWay := range []string{receivedFile, MetaFile + ".new"} {
		dir := t.TempDir()
		s := open(t, dir)
		k := create(t, s, 3)
		k.MarkLocal()
		testutil.OK(t, k.Close())
		testutil.OK(t, os.RemoveAll(filepath.Join(dir, inTheWay)))
		testutil.OK(t, os.MkdirAll(filepath.Join(dir, inTheWay, "directory"), 0o700))
		k = create(t, s, 9)
		if _, err := k.Write([]byte("received")); err != nil {
			t.Fatal(err)
		}
		if err := k.Close(); err == nil {
			t.Errorf("%s could not be written, but Close returned nil", inTheWay)
		}
		if got := content(t, s, 3); got != "live" || s.Pending() != "" {
			t.Errorf("%s could not be written: newest snapshot contains %q, pending %q", inTheWay, got,
				s.Pending())
		}
		testutil.OK(t, os.RemoveAll(filepath.Join(dir, inTheWay)))
		if got := content(t, open(t, dir), 3); got != "live" {
			t.Errorf("%s could not be written: after opening again newest snapshot contains %q", inTheWay, got)
		}
	}
}

func TestDamagedRecord(t *testing.T) {
	for _, b := range [][]byte{nil, []byte("{"), []byte(`{"meta":{}}`), bytes.Repeat([]byte{0}, 100)} {
		dir := t.TempDir()
		testutil.OK(t, os.WriteFile(filepath.Join(dir, MetaFile), b, 0o600))
		if _, err := Open(dir, live("")); err == nil {
			t.Errorf("%q was accepted as snapshot metadata", b)
		}
	}
}

func TestFilesAreForTheirOwnerOnly(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "snapshots")
	s := open(t, dir)
	receive(t, s, 1, "secret")
	err := filepath.Walk(dir, func(path string, fi os.FileInfo, err error) error {
		if err == nil && fi.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, fi.Mode())
		}
		return err
	})
	testutil.OK(t, err)
}
