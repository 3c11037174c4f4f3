package rafttest

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/checksum"
)

// CorruptValue restarts n with one bit changed in the item whose value is stored. The item gets a valid checksum, so
// only a comparison with other members finds the change.
func CorruptValue(t *testing.T, n *testcluster.Node, stored []byte) {
	t.Helper()
	n.Stop()
	db, err := bbolt.Open(filepath.Join(n.Config.Dir, "state.db"), 0o600, nil)
	testutil.OK(t, err)
	testutil.OK(t, db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("sessions"))
		cursor := b.Cursor()
		for key, record := cursor.First(); key != nil; key, record = cursor.Next() {
			if value, _ := checksum.Cut(bytes.Clone(record), key); bytes.HasSuffix(value, stored) {
				value[len(value)-1] ^= 1
				return b.Put(bytes.Clone(key), checksum.Append(value, key))
			}
		}
		return errors.New("the item is not in the file")
	}))
	testutil.OK(t, db.Close())
	n.Start()
	testcluster.Eventually(t, func() error { return n.CheckReady(CtxFor(t, time.Second)) })
}

// WantVerdicts runs Verify on n and checks that the members' verdicts, joined by spaces, equal want.
func WantVerdicts(t *testing.T, n *testcluster.Node, want string) {
	t.Helper()
	// A member that has just restarted may be unreachable from n, because n pauses after a failed dial.
	testcluster.Eventually(t, func() error {
		members, err := n.Members(t.Context())
		for i, m := range members {
			if m.Error != "" && strings.Fields(want)[i] != string(raftstore.VerdictUnverified) {
				return errors.New(m.Error)
			}
		}
		return err
	})
	v, err := n.Verify(t.Context())
	testutil.OK(t, err)
	var got []string
	for _, m := range v.Members {
		got = append(got, string(m.Verdict))
	}
	if strings.Join(got, " ") != want || v.OK != (strings.Trim(want, "ok ") == "") {
		t.Fatalf("got %+v, want %s", v, want)
	}
}
