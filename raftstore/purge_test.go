package raftstore_test

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

func TestPurge(t *testing.T) {
	rafttest.ForEachLogKind(t, func(t *testing.T, kind raftstore.LogKind) {
		c := testcluster.Start(t, 1, func(cfg *raftstore.Config) { cfg.RaftLog = kind })
		c.Newest()
		n := c.Leader()
		r := rafttest.DialRedis(t, n.Store)
		r.Send("SET ALICE ALICE\r\nDEL ALICE\r\n")
		r.Want("+OK\r\n:1\r\n")
		_, err := n.Purge(t.Context())
		testutil.OK(t, err)
		if files := rafttest.FilesContaining(t, n.Config.Dir, []byte("ALICE")); len(files) > 0 {
			t.Errorf("the deleted record is still in %v", files)
		}
	})
}
