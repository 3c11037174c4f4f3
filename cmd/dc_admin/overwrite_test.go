package main

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

func putFile(t *testing.T, path string, content []byte) {
	t.Helper()
	testutil.OK(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testutil.OK(t, os.WriteFile(path, content, 0o600))
}

func contentOf(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	testutil.OK(t, err)
	return content
}

// checkNotReplaced checks that backup and debug refuse to replace the file at path.
func checkNotReplaced(t *testing.T, path string) {
	t.Helper()
	before := contentOf(t, path)
	for _, command := range []string{"backup", "debug"} {
		code, _, notes := runWithStatus(t, command, path)
		if code != 1 || !strings.Contains(notes, "was not replaced") || !bytes.Equal(contentOf(t, path), before) {
			t.Errorf("%s %s: exit status %d, printed %q", command, path, code, notes)
		}
	}
}

func TestKeysAreNeverReplaced(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		withSessions(t)
		t.Chdir(t.TempDir())
		mustRun(t, "seal-key", "seal")
		mustRun(t, "certs", "init", "ca")
		mustRun(t, "certs", "new", "ca", "client", "web1")
		seal, certificate := contentOf(t, "seal"), contentOf(t, "ca/ca.pem")
		inUTF16 := []byte{0xff, 0xfe}
		for _, b := range seal {
			inUTF16 = append(inUTF16, b, 0)
		}
		for path, content := range map[string][]byte{
			"seal":          seal,
			"with-bom":      append([]byte("\ufeff"), seal...),
			"in-utf-16":     inUTF16,
			"private":       contentOf(t, "ca/web1/key.pem"),
			"after-a-dump":  append(bytes.Repeat([]byte("    Issuer: CN=ca\r\n"), 500), certificate...),
			"zero-padded":   append(bytes.Clone(certificate), make([]byte, 100)...),
			"tickets.1.KEY": make([]byte, 80),
			"web.key.next":  make([]byte, 80),
			"web.key.16":    make([]byte, 80),
			"tickets.1":     bytes.Repeat([]byte{0xff}, 80),
		} {
			putFile(t, path, content)
			checkNotReplaced(t, path)
		}
		testutil.OK(t, os.Symlink("tickets.1.KEY", "link"))
		checkNotReplaced(t, "link")
		testutil.OK(t, os.Symlink("data", "link.key"))
		putFile(t, "data", make([]byte, 80))
		checkNotReplaced(t, "link.key")
	})
}

func TestFilesOfANodeAreNeverReplaced(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		withSessions(t)
		t.Chdir(t.TempDir())
		for dir, kind := range map[string]raftstore.LogKind{"bolt": raftstore.LogBolt, "wal": raftstore.LogWAL} {
			s, err := raftstore.Open(raftstore.Config{Dir: dir, Name: "n1", RaftLog: kind, DiskReserve: 1 << 20})
			testutil.OK(t, err)
			_, err = s.Put(t.Context(), []byte("k"), wire.Record{}, wire.Condition{})
			testutil.OK(t, err)
			testutil.OK(t, s.Close())
		}
		segments, _ := filepath.Glob("wal/wal/*.wal")
		for _, path := range []string{"bolt/state.db", "bolt/raft.db", segments[0]} {
			testutil.OK(t, os.Rename(path, "moved"))
			testutil.OK(t, os.Truncate("moved", 4096))
			checkNotReplaced(t, "moved")
			putFile(t, path, []byte("damaged"))
			checkNotReplaced(t, path)
		}
		putFile(t, "bolt/snapshots/meta.json", []byte("{}"))
		testutil.OK(t, os.Symlink("bolt/node.json", "link"))
		putFile(t, "other-disk", []byte("damaged"))
		testutil.OK(t, os.Symlink("../other-disk", "wal/raft.db"))
		for _, path := range []string{"bolt/node.json", "bolt/lock", "bolt/snapshots/meta.json", "link",
			"wal/raft.db"} {
			checkNotReplaced(t, path)
		}
		t.Chdir("bolt/snapshots")
		checkNotReplaced(t, "meta.json")
	})
}

func TestEarlierBackupsAreReplaced(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t)
		t.Chdir(t.TempDir())
		certificate := []byte("\n-----BEGIN CERTIFICATE-----\n")
		_, err := s.Put(t.Context(), []byte("certificate"), wire.Record{Value: certificate}, wire.Condition{})
		testutil.OK(t, err)
		mustRun(t, "backup", "first")
		previous := contentOf(t, "first")
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		w.Write(previous)
		testutil.OK(t, w.Close())
		putFile(t, "n1/node.json", []byte("{}"))
		for path, content := range map[string][]byte{
			"empty": nil, "previous": previous, "compressed": compressed.Bytes(), "state.db": previous,
			"n1/backup": previous, "n1/snapshots/backup": previous, "n1/backups/state.db": previous,
			"encrypted": []byte("-----BEGIN PGP MESSAGE-----\n"), "nightly.1": previous, "redis.keys": previous,
			"web.key.20270104": previous,
		} {
			putFile(t, path, content)
			mustRun(t, "backup", path)
			mustRun(t, "backup", "-verify", path)
		}
	})
}
