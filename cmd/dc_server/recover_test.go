package main

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// TestRecoverUnderLoad checks recovery from the loss of a quorum. Two of three nodes lose their data directories under
// load. The former leader, which has every acknowledged write, is recovered, and the other two rejoin it. Every node
// must then have all acknowledged writes, and so must a second cluster restored from a backup.
func TestRecoverUnderLoad(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	for _, kind := range []string{"bolt", "wal"} {
		t.Run(kind, func(t *testing.T) { recoverUnderLoad(t, kind) })
	}
}

func recoverUnderLoad(t *testing.T, kind string) {
	t.Parallel()
	ctx, servers := startStableCluster(t, "-timeout", "1s", "-raft-log", kind)
	ledger, stop := startLoad(t, ctx, servers)
	waitAcknowledged(t, ledger, 300)
	left := waitLeader(t, ctx, servers...)
	lost := servers.Without(left)
	lost.Kill()
	stop()
	for _, s := range lost {
		testutil.OK(t, os.RemoveAll(s.Dir))
		testutil.OK(t, s.Start())
	}
	testutil.Until(t, func() error {
		for _, s := range servers {
			if st, err := s.Status(ctx); err != nil || st.Reason == "" {
				return errors.Join(errors.New(s.Name+" does not say what is wrong"), err)
			}
		}
		return nil
	})
	left.Kill()
	had, err := offline.Recover(ctx, left.Dir, nil, true)
	testutil.OK(t, err)
	testutil.OK(t, left.Start())
	testutil.Until(t, func() error {
		for _, s := range servers {
			if st, err := s.Status(ctx); err != nil || !st.Voter || st.Leader == "" || st.Sessions != had.Sessions {
				return errors.Join(errors.New(s.Name+" has not joined, or lacks sessions"), err)
			}
		}
		return nil
	})
	verify(t, ctx, ledger, servers...)
	run, end := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- ledger.Run(run) }()
	waitAcknowledged(t, ledger, 100)
	end()
	testutil.OK(t, <-done)

	backup, err := adminClient(t, left).Backup(ctx)
	testutil.OK(t, err)
	defer backup.Close()
	_, others := startStableCluster(t, "-timeout", longTimeout, "-raft-log", kind)
	restored, err := adminClient(t, others[0]).Restore(ctx, backup, false)
	if err != nil || restored.Read == 0 {
		t.Fatalf("%+v, %v", restored, err)
	}
	verify(t, ctx, ledger, others...)
	verify(t, ctx, ledger, servers...)
}
