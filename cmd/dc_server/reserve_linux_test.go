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

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

// smallDisks gives each of the servers that will be made a disk of its own, of so many bytes.
func smallDisks(t *testing.T, cfg procs.Config, size int, servers ...string) (disks []string) {
	t.Helper()
	for _, name := range servers {
		disk := testutil.SmallDisk(t, size)
		placeOnDisk(t, cfg, disk, name)
		disks = append(disks, disk)
	}
	return disks
}

// fill adds sessions until the servers refuse one for want of room, and gives their number.
func fillUntilRefused(t *testing.T, ctx context.Context, s *procs.Server, name string, data []byte) (stored int) {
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

// Equal disks that are nearly full: nothing more is stored, and everything else goes on, whatever others do to the
// disks and after a restart. When there is room, sessions are stored again.
func TestNearlyFullDisks(t *testing.T) {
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
		free = append(free, testutil.FillDisk(t, disk, 48<<20)) // of which 40 MiB are the reserve
	}
	data := bytes.Repeat([]byte("0123456789"), 3000)
	stored := fillUntilRefused(t, ctx, servers[0], "first", data)
	t.Logf("%d sessions stored", stored)
	waitDiskWarning(t, ctx, leader)
	testutil.Eventually(t, "a leader logs that it refuses sessions", func() bool { // another node may lead by now
		return slices.ContainsFunc(servers, func(s *procs.Server) bool {
			return strings.Contains(s.Log(), "new sessions are refused")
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
		waitDiskWarning(t, ctx, s)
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
			return nil // of an attempt whose fate was unknown
		}
		return err
	})
	goesOn("with room again")
}

// A leader whose disk alone is nearly full hands over, and sessions are stored again.
func TestLeadersDiskNearlyFull(t *testing.T) {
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
	waitDiskWarning(t, ctx, leader)
	testutil.Until(t, func() error {
		st, err := leader.Status(ctx)
		if err == nil && (st.Leader == leader.Name || st.Leader == "") {
			err = fmt.Errorf("the leader is %q", st.Leader)
		}
		return err
	})
	testutil.Until(t, func() error { return connect(t, leader).Add(ctx, []byte("id"), []byte("hello"), time.Hour) })
	waitDiskWarning(t, ctx, leader)
}

// warned makes sure that a server says that its disk is nearly full.
func waitDiskWarning(t *testing.T, ctx context.Context, s *procs.Server) {
	t.Helper()
	testutil.Until(t, func() error {
		st, err := s.Status(ctx)
		if err == nil && !strings.Contains(st.DiskTrouble, "the disk is nearly full") {
			err = fmt.Errorf("%s says of its disk %q", s.Name, st.DiskTrouble)
		}
		return err
	})
	a := s.Admin()
	defer a.Close()
	testutil.Until(t, func() error { // it is not ready for a moment while leadership is handed over
		if why, err := a.Ready(ctx); why != "" || err != nil {
			return fmt.Errorf("%s is not ready: %s, %v", s.Name, why, err)
		}
		return nil
	})
}
