package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// TestExpiredSessionsCannotBeDecrypted checks forward secrecy. The encryption key is replaced at a fixed interval (the
// epoch). The node's key file must be able to decrypt a session until the end of the epoch in which the session
// expires, and not afterwards.
func TestExpiredSessionsCannotBeDecrypted(t *testing.T) {
	testutil.Bubble(t, testExpiredSessionsCannotBeDecrypted)
}

func testExpiredSessionsCannotBeDecrypted(t *testing.T) {
	var ahead atomic.Int64
	key := filepath.Join(t.TempDir(), "seal.key")
	if _, err := seal.Create(key, seal.MinEpoch, time.Now()); err != nil {
		t.Fatal(err)
	}
	cfg := Config{Dir: t.TempDir(), Name: "n1", Seal: key}
	cfg.wallClock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	s, err := Open(cfg)
	testutil.OK(t, err)
	defer func() { s.Close() }()
	data := []byte("these are the data of a session")
	ids := map[string]bool{} // maps each session ID to whether the session has a short TTL
	for i := range 20 {
		short, long := fmt.Sprintf("short-%02d", i), fmt.Sprintf("long-%02d", i)
		ids[short], ids[long] = true, false
		for id, timeout := range map[string]time.Duration{short: 30 * time.Second, long: time.Hour} {
			testutil.OK(t, s.Add(t.Context(), []byte(id), data, timeout))
		}
	}
	// opened returns the IDs of the sessions that an attacker could decrypt with copies of the node's files and its key
	// file.
	opened := func() map[string]bool {
		testutil.OK(t, s.Close())
		stolen := filepath.Join(t.TempDir(), "stolen.key")
		testutil.CopyFile(t, key, stolen)
		thief, err := seal.Open(stolen)
		testutil.OK(t, err)
		defer thief.Close()
		found := map[string]bool{}
		blobs := 0
		ring := thief.Rings()[0].ID
		begin := append([]byte{1}, ring[:]...)
		err = filepath.WalkDir(cfg.Dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			b, err := testutil.Written(path)
			for ; err == nil; b = b[1:] {
				i := bytes.Index(b, begin)
				if i < 0 || len(b)-i < len(data)+seal.Overhead {
					break
				}
				b = b[i:]
				blobs++
				for id := range ids {
					got, err := thief.Open(nil, byte(state.Sessions), []byte(id), b[:len(data)+seal.Overhead])
					if err == nil && bytes.Equal(got, data) {
						found[id] = true
					} else if err == nil {
						t.Errorf("decrypted unexpected data: %q", got)
					} else if errors.Is(err, seal.ErrFormat) || errors.Is(err, seal.ErrNoKey) {
						t.Errorf("the bytes found are not a sealed session: %v", err)
					}
				}
			}
			return err
		})
		if err != nil || blobs < len(ids) {
			t.Fatalf("%d sealed sessions were found, %v", blobs, err)
		}
		if s, err = Open(cfg); err != nil {
			t.Fatal(err)
		}
		return found
	}
	if found := opened(); len(found) != len(ids) {
		t.Errorf("only %d of %d unexpired sessions can be decrypted", len(found), len(ids))
	}
	until := func() time.Time {
		rings, err := seal.Show(key)
		testutil.OK(t, err)
		return rings[0].Until
	}
	before := until()
	ahead.Store(int64(3 * seal.MinEpoch))
	testutil.Eventually(t, "the keys have advanced by two epochs", func() bool {
		return until().After(before.Add(2 * seal.MinEpoch))
	})
	found := opened()
	for id, short := range ids {
		if found[id] == short {
			t.Errorf("%s: decryptable is %v, want the opposite", id, found[id])
		}
		if _, err := s.Get(t.Context(), []byte(id)); (err == nil) == short {
			t.Errorf("get %s: %v", id, err)
		}
	}
}
