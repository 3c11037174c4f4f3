package compat

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// viewMeta calls view with the meta bucket of the state file of s. It reads a copy, because a running node locks the
// file. The node must be idle.
func (r recorder) viewMeta(s *daemons.Server, view func(meta *bbolt.Bucket)) {
	r.t.Helper()
	path := filepath.Join(r.t.TempDir(), "state.db")
	testutil.CopyFile(r.t, filepath.Join(s.Dir, "state.db"), path)
	defer os.Remove(path)
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	testutil.OK(r.t, err)
	defer db.Close()
	testutil.OK(r.t, db.View(func(tx *bbolt.Tx) error {
		view(tx.Bucket([]byte("meta")))
		return nil
	}))
}

// waitForFlush waits until the state file of each server holds every log entry that any of the servers has applied.
func (r recorder) waitForFlush(servers daemons.Cluster) {
	r.t.Helper()
	var applied uint64
	for _, s := range servers {
		st, err := s.Status(r.t.Context())
		testutil.OK(r.t, err)
		applied = max(applied, st.Applied)
	}
	for _, s := range servers {
		testutil.Eventually(r.t, s.Name+" has flushed its changes", func() (flushed bool) {
			r.viewMeta(s, func(meta *bbolt.Bucket) {
				value := meta.Get([]byte("applied"))
				flushed = len(value) >= 8 && binary.BigEndian.Uint64(value) >= applied
			})
			return flushed
		})
	}
}

// mustHaveTombstones fails the test unless the state file of s has a list of tombstones.
func (r recorder) mustHaveTombstones(s *daemons.Server) {
	r.t.Helper()
	r.viewMeta(s, func(meta *bbolt.Bucket) {
		prefix := []byte("dead")
		if key, _ := meta.Cursor().Seek(prefix); !bytes.HasPrefix(key, prefix) {
			r.t.Fatalf("the state file of %s has no tombstones", s.Name)
		}
	})
}
