package main

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// TestKillWhileRestoring checks that a restore is atomic: if the client or a node dies halfway through, the cluster has
// either all the sessions of the backup or none.
func TestKillWhileRestoring(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startStableCluster(t, "-timeout", longTimeout)
	const many = 500
	addMany(t, ctx, servers[0], many, make([]byte, 2000))
	from, err := adminClient(t, servers[1]).Backup(ctx)
	testutil.OK(t, err)
	backup, err := io.ReadAll(from)
	testutil.OK(t, err)
	if _, err := offline.ReadBackup(bytes.NewReader(backup), nil); err != nil {
		t.Fatal(err)
	}

	sessions := func(want int) {
		t.Helper()
		for _, s := range servers {
			testutil.Until(t, func() error {
				list, err := adminClient(t, s).List(ctx, nil, 2*many, false)
				if err == nil && len(list.Sessions) != want {
					t.Fatalf("%s has %d sessions, want %d", s.Name, len(list.Sessions), want)
				}
				return err // retry, since the node may have just started
			})
		}
	}
	sessions(many)
	n, err := adminClient(t, servers[2]).Flush(ctx, false)
	if err != nil || n != many {
		t.Fatalf("%d sessions were dropped, %v", n, err)
	}
	sessions(0)

	gone := errors.New("the client is gone")
	truncated := interruptHalfway(backup, func() error { return gone })
	if _, err := adminClient(t, servers[0]).Restore(ctx, truncated, false); err == nil {
		t.Error("half a backup was restored")
	}
	sessions(0)

	leader := waitLeader(t, ctx, servers...)
	killLeader := func() error { leader.Kill(); return nil }
	_, err = adminClient(t, leader).Restore(ctx, interruptHalfway(backup, killLeader), false)
	if err == nil {
		t.Error("a node that was killed has restored a backup")
	}
	testutil.OK(t, leader.Start())
	waitLeader(t, ctx, servers...)
	sessions(0)

	leader = waitLeader(t, ctx, servers...)
	through := servers[0]
	if through == leader {
		through = servers[1]
	}
	done, err := adminClient(t, through).Restore(ctx, interruptHalfway(backup, killLeader), false)
	if err != nil || done.Read != many {
		t.Fatalf("%+v, %v", done, err)
	}
	testutil.OK(t, leader.Start())
	waitLeader(t, ctx, servers...)
	sessions(many)
	restartAll(t, servers)
	sessions(many)
}

func adminClient(t *testing.T, s *daemons.Server) *admin.Client {
	a := s.Admin()
	t.Cleanup(a.Close)
	return a
}

// interruptHalfway returns a reader of b that calls the given callback once half of b has been read. If the callback
// returns an error, the read fails with that error.
func interruptHalfway(b []byte, then func() error) io.Reader {
	return io.MultiReader(bytes.NewReader(b[:len(b)/2]), readerFunc(then), bytes.NewReader(b[len(b)/2:]))
}

type readerFunc func() error

func (f readerFunc) Read([]byte) (int, error) {
	if err := f(); err != nil {
		return 0, err
	}
	return 0, io.EOF
}
