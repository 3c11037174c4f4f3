package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// smallDisks mounts a separate disk of size bytes for each named server, and returns the mount points. Call it before
// the servers are started.
func smallDisks(t *testing.T, cfg daemons.Config, size int, servers ...string) (disks []string) {
	t.Helper()
	for _, name := range servers {
		disk := testutil.SmallDisk(t, size)
		placeOnDisk(t, cfg, disk, name)
		disks = append(disks, disk)
	}
	return disks
}

// fillUntilRefused adds sessions until s refuses one for lack of disk space, and returns the number of sessions stored.
func fillUntilRefused(t *testing.T, ctx context.Context, s *daemons.Server, name string, data []byte) (stored int) {
	t.Helper()
	c := connect(t, s)
	for {
		err := retryDisconnected(func() error { return c.Add(ctx, fmt.Append(nil, name, stored), data, time.Hour) })
		if errors.Is(err, wire.NotOK) {
			return stored
		}
		testutil.OK(t, err)
		stored++
	}
}

// TestNearlyFullDisks checks that a cluster whose disks are all nearly full refuses new sessions but still serves reads
// and deletions. This must hold even if another program fills the disks completely, and after a restart. Writes must
// resume once space is freed.
func TestNearlyFullDisks(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	for _, kind := range []string{"bolt", "wal"} {
		t.Run(kind, func(t *testing.T) { nearlyFullDisks(t, "-raft-log", kind) })
	}
}

func nearlyFullDisks(t *testing.T, flags ...string) {
	t.Parallel()
	ctx := testContext(t)
	cfg := processConfig(t)
	disks := smallDisks(t, cfg, 160<<20, "n1", "n2", "n3")
	servers := newCluster(t, ctx, cfg, 3, stableFlags(append(flags, "-timeout", longTimeout)...)...)
	leader := waitLeader(t, ctx, servers...)
	var free []func()
	for _, disk := range disks {
		// Fill the disk until 48 MiB are free. The node keeps 40 MiB of that in reserve.
		free = append(free, testutil.FillDisk(t, disk, 48<<20))
	}
	data := bytes.Repeat([]byte("0123456789"), 3000)
	stored := fillUntilRefused(t, ctx, servers[0], "first", data)
	t.Logf("%d sessions stored", stored)
	// If both followers reach the limit first, the writes stop while the leader's own disk still has room.
	waitDiskWarning(t, ctx, leader, diskfault.OwnDiskFull, diskfault.VotersDisksFull)
	// Search the logs of all servers, because the leader may have changed.
	testutil.Eventually(t, "a leader logs that it refuses sessions", func() bool {
		return slices.ContainsFunc(servers, func(s *daemons.Server) bool {
			return strings.Contains(s.Log(), "refusing new data")
		})
	})
	remaining := stored
	goesOn := func(when string) {
		t.Helper()
		for i, s := range servers {
			c := connect(t, s)
			id := fmt.Append(nil, "first", remaining-1-i)
			err := retryDisconnected(func() error {
				got, err := c.Get(ctx, id)
				if err == nil && !bytes.Equal(got, data) {
					err = errors.New("other data")
				}
				return err
			})
			if err != nil {
				t.Fatalf("%s: get %s through %s: %v", when, id, s.Name, err)
			}
		}
		for range min(50, remaining/3) {
			remaining--
			id := fmt.Append(nil, "first", remaining)
			if err := retryDisconnected(func() error { return connect(t, servers[0]).Remove(ctx, id) }); err != nil {
				t.Fatalf("%s: remove %s: %v", when, id, err)
			}
		}
	}
	goesOn("nearly full")
	for _, disk := range disks {
		testutil.OK(t, os.Rename(filepath.Join(disk, "filler"), filepath.Join(disk, "filler1")))
		free = append(free, testutil.FillDisk(t, disk, 0))
	}
	for _, s := range servers {
		waitDiskWarning(t, ctx, s, diskfault.OwnDiskFull)
	}
	goesOn("full to the last byte")
	restartAll(t, servers)
	waitLeader(t, ctx, servers...)
	goesOn("started on a full disk")
	for i, s := range servers {
		testutil.OK(t, os.Remove(filepath.Join(disks[i], "filler1")))
		free[3+i]()
		testutil.OK(t, s.Died())
	}
	testutil.Until(t, func() error {
		err := connect(t, servers[0]).Add(ctx, []byte("more"), data, time.Hour)
		if errors.Is(err, wire.MatchingSession) {
			return nil // an earlier attempt of this request succeeded despite its error
		}
		return err
	})
	goesOn("with room again")
}

// TestLeadersDiskNearlyFull checks that a leader transfers leadership if only its own disk is nearly full, and that
// writes then succeed again.
func TestLeadersDiskNearlyFull(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	cfg := processConfig(t)
	disks := smallDisks(t, cfg, 100<<20, "n1", "n2", "n3")
	servers := newCluster(t, ctx, cfg, 3, stableFlags("-timeout", longTimeout)...)
	leader := waitLeader(t, ctx, servers...)
	for i, s := range servers {
		if s == leader {
			testutil.FillDisk(t, disks[i], 8<<20)
		}
	}
	waitDiskWarning(t, ctx, leader, diskfault.OwnDiskFull)
	testutil.Until(t, func() error {
		st, err := leader.Status(ctx)
		if err == nil && (st.Leader == leader.Name || st.Leader == "") {
			err = fmt.Errorf("the leader is %q", st.Leader)
		}
		return err
	})
	testutil.Until(t, func() error { return connect(t, leader).Add(ctx, []byte("id"), []byte("hello"), time.Hour) })
	waitDiskWarning(t, ctx, leader, diskfault.OwnDiskFull)
}

// waitDiskWarning waits until s reports a warning that begins with one of the phrases, and checks that s still passes
// the readiness check.
func waitDiskWarning(t *testing.T, ctx context.Context, s *daemons.Server, phrases ...string) {
	t.Helper()
	testutil.Until(t, func() error {
		st, err := s.Status(ctx)
		isReported := func(phrase string) bool { return diskfault.Find(st.DiskTrouble, phrase) != "" }
		if err == nil && !slices.ContainsFunc(phrases, isReported) {
			err = fmt.Errorf("%s says of its disk %q", s.Name, st.DiskTrouble)
		}
		return err
	})
	a := s.Admin()
	defer a.Close()
	testutil.Until(t, func() error { // the node is briefly not ready during a leadership transfer
		if why, err := a.Ready(ctx); why != "" || err != nil {
			return fmt.Errorf("%s is not ready: %s, %v", s.Name, why, err)
		}
		return nil
	})
}
