package replica_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// onSmallDisk returns a configuration change that gives a node a disk of its own, which has 16 MiB.
func onSmallDisk(t *testing.T) func(*raftstore.Config) {
	return func(cfg *raftstore.Config) {
		cfg.Dir = filepath.Join(testutil.SmallDisk(t, 16<<20), "data")
		cfg.DiskReserve, cfg.LogBytes, cfg.Sessions = 4<<20, 300<<10, 10_000
	}
}

// writeSteadily makes the given number of writes of 20 kB to a number of keys. It fails the test if one is refused.
func writeSteadily(t *testing.T, n *testcluster.Node, writes, keys int) {
	t.Helper()
	writeValuesSteadily(t, n, writes, keys, 20_000)
}

// writeValuesSteadily is like writeSteadily, but writes values of the given size.
func writeValuesSteadily(t *testing.T, n *testcluster.Node, writes, keys, size int) {
	t.Helper()
	record := wire.Record{Value: make([]byte, size)}
	for i := range writes {
		_, err := n.Put(t.Context(), fmt.Append(nil, "key", i%keys), record, wire.Condition{})
		testutil.OK(t, err)
		// Fail early, because waiting for a completely full disk can stop the fake clock.
		if st := n.Status(); st.DiskFree < st.DiskReserve/8 {
			t.Fatalf("write %d leaves only %d bytes free", i, st.DiskFree)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func TestSlowBackupRefusesNoWrite(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, onSmallDisk(t))
		defer c.Stop()
		n := c.Leader()
		writeSteadily(t, n, 50, 50)
		upload, w := io.Pipe()
		defer upload.Close()
		go func() { w.CloseWithError(n.Backup(t.Context(), w)) }()
		writeSteadily(t, n, 800, 50)
		_, err := io.Copy(io.Discard, upload)
		trouble := n.Status().DiskTrouble
		if !strings.HasPrefix(trouble, diskfault.BackupAborted) || !strings.Contains(fmt.Sprint(err), trouble) {
			t.Fatalf("Backup returned %v, and the status says %q", err, trouble)
		}
		testutil.FillDisk(t, filepath.Dir(n.Config.Dir), 1<<20)
		testutil.OK(t, n.Backup(t.Context(), io.Discard))
		if got := n.Status().DiskTrouble; strings.Contains(got, diskfault.BackupAborted) {
			t.Errorf("after a fast backup, the status says %q", got)
		}
	})
}

// TestBackupFinishesNearTheReserve checks that a backup is not aborted while no write is about to be refused.
func TestBackupFinishesNearTheReserve(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, onSmallDisk(t))
		defer c.Stop()
		n := c.Leader()
		writeSteadily(t, n, 150, 150)
		reserve := n.Config.DiskReserve
		testutil.FillDisk(t, filepath.Dir(n.Config.Dir), reserve+reserve/6)
		upload, w := io.Pipe()
		defer upload.Close()
		go func() { w.CloseWithError(n.Backup(t.Context(), w)) }()
		for n.Status().DiskFree > reserve*3/4 && n.Status().DiskTrouble == "" {
			writeSteadily(t, n, 2, 2)
			synctest.Sleep(300 * time.Millisecond)
		}
		_, err := io.Copy(io.Discard, upload)
		testutil.OK(t, err)
	})
}

// TestLogYieldsAfterSlowBackup checks that a short Raft log does not grow into the last space that a backup has left.
func TestLogYieldsAfterSlowBackup(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, onSmallDisk(t), func(cfg *raftstore.Config) { cfg.LogBytes = 1 << 20 })
		defer c.Stop()
		n := c.Leader()
		write := func(bytes int, pause time.Duration) {
			_, err := n.Put(t.Context(), []byte("key"), wire.Record{Value: make([]byte, bytes)}, wire.Condition{})
			testutil.OK(t, err)
			time.Sleep(pause)
		}
		writeSteadily(t, n, 10, 10)
		upload, w := io.Pipe()
		defer upload.Close()
		go func() { w.CloseWithError(n.Backup(t.Context(), w)) }()
		for n.Status().DiskTrouble == "" {
			write(1, 300*time.Millisecond) // Each flush grows the state file, while the Raft log stays short.
		}
		for range 2000 {
			write(1000, 5*time.Millisecond)
		}
	})
}

// A narrowNetwork sends 200 kB per second on each connection that it dials.
type narrowNetwork struct{ raftstore.Network }

func (n narrowNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return narrowConn{c}, nil
}

type narrowConn struct{ net.Conn }

func (c narrowConn) Write(b []byte) (written int, err error) {
	for chunk := range slices.Chunk(b, 10_000) {
		if written > 0 {
			time.Sleep(50 * time.Millisecond)
		}
		n, err := c.Conn.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func TestSlowJoinRefusesNoWrite(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, onSmallDisk(t), func(cfg *raftstore.Config) {
			cfg.Network = narrowNetwork{cfg.Network}
		})
		defer c.Stop()
		leader := c.Leader()
		writeSteadily(t, leader, 100, 100)
		joiner := c.Add("n2", func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{leader.Config.Peer}
		})
		joiner.Start()
		writeSteadily(t, leader, 800, 100)
		for _, got := range []string{leader.Status().DiskTrouble, joiner.Status().Reason} {
			if !strings.Contains(got, diskfault.SnapshotAborted) {
				t.Errorf("the status says %q", got)
			}
		}
		// The clients now write less, as the warning advises.
		joiner.Voters("n1", "n2")
		testutil.Eventually(t, "the warnings end", func() bool {
			return leader.Status().DiskTrouble == "" && joiner.Status().Reason == ""
		})
	})
}

func TestEveryMemberNamesTheDiskLimit(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, onSmallDisk(t))
		defer c.Stop()
		writeSteadily(t, c.Leader(), 400, 400)
		for _, n := range c.Running() {
			if got := n.Status().Databases.List()[0].Evicting; !strings.Contains(got, dblimit.EnlargeDisks) {
				t.Errorf("%s warns %q", n.Config.Name, got)
			}
		}
	})
}

// TestDiskLimitAllowsForPartlyFilledPages checks that a cache evicts before it causes a refusal, although each of its
// values leaves half of its pages empty.
func TestDiskLimitAllowsForPartlyFilledPages(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, onSmallDisk(t))
		defer c.Stop()
		n := c.Leader()
		testutil.FillDisk(t, filepath.Dir(n.Config.Dir), n.Status().DiskFree-(7<<19))
		size := os.Getpagesize() + 100
		writes := (6 << 20) / size
		writeValuesSteadily(t, n, writes, writes, size)
	})
}

// TestMixedValuesOnAFullDisk fills the disk with values in both layouts of the state file. When another program has
// taken the rest of the disk, deletions and a restart must still work, and lose no other value.
func TestMixedValuesOnAFullDisk(t *testing.T) {
	testutil.Large(t)
	rafttest.PlainAndSealed(t, func(t *testing.T, change func(*raftstore.Config)) {
		c := testcluster.Start(t, 1, onSmallDisk(t), change)
		defer c.Stop()
		n := c.Leader()
		testutil.FillDisk(t, filepath.Dir(n.Config.Dir), 7<<20)
		stored := 0
		for ; ; stored++ {
			record := wire.Record{Value: rafttest.MixedValue(stored)}
			if _, err := n.Put(t.Context(), fmt.Append(nil, stored), record, wire.Condition{}); err != nil {
				break
			}
			synctest.Sleep(20 * time.Millisecond)
		}
		if trouble := n.Status().DiskTrouble; stored < 100 || !strings.Contains(trouble, diskfault.OwnDiskFull) {
			t.Fatalf("write %d failed, and the status says %q", stored, trouble)
		}
		disk := filepath.Dir(n.Config.Dir)
		testutil.OK(t, os.Rename(filepath.Join(disk, "filler"), filepath.Join(disk, "first filler")))
		testutil.FillDisk(t, disk, 0)
		for i := 0; i < stored; i += 2 {
			testutil.OK(t, n.Erase(t.Context(), fmt.Append(nil, i), wire.Condition{}))
			synctest.Sleep(20 * time.Millisecond)
		}
		n.Restart()
		for i := range stored {
			r, err := c.Leader().Load(t.Context(), fmt.Append(nil, i), true)
			if i%2 == 0 && err != wire.NotOK || i%2 == 1 && !bytes.Equal(r.Value, rafttest.MixedValue(i)) {
				t.Fatalf("record %d has %d bytes: %v", i, len(r.Value), err)
			}
		}
	})
}

func TestLackOfInodesIsNamed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const inodes = 30
		c := testcluster.Start(t, 1, onSmallDisk(t))
		defer c.Stop()
		n := c.Leader()
		disk := filepath.Dir(n.Config.Dir)
		testutil.OK(t, unix.Mount("", disk, "", unix.MS_REMOUNT, fmt.Sprint("nr_inodes=", inodes)))
		if os.MkdirAll(disk+strings.Repeat("/other", inodes), 0o700) == nil {
			t.Fatal("the disk has inodes left")
		}
		testutil.Eventually(t, "the status names the inodes", func() bool {
			return strings.Contains(n.Status().DiskTrouble, "no free inodes")
		})
		testutil.OK(t, os.RemoveAll(disk+"/other"))
		testutil.Eventually(t, "the warning ends", func() bool { return n.Status().DiskTrouble == "" })
	})
}

// TestFollowerWithoutRoomNamesItsDisk checks the report of a follower that cannot store the leader's snapshot.
func TestFollowerWithoutRoomNamesItsDisk(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, onSmallDisk(t), func(cfg *raftstore.Config) { cfg.DiskReserve = 512 << 10 })
		defer c.Stop()
		leader, follower := c.Leader(), c.Followers()[0]
		follower.Stop()
		writeSteadily(t, leader, 400, 100)
		release := testutil.FillDisk(t, filepath.Dir(follower.Config.Dir), 1<<20)
		follower.Start()
		isReported := func() bool {
			members, err := leader.Members(t.Context())
			testutil.OK(t, err)
			return slices.ContainsFunc(members, func(m raftstore.Member) bool {
				return strings.Contains(diskfault.Find(m.DiskTrouble, diskfault.NoRoomForSnapshot), follower.Config.Dir)
			})
		}
		testutil.Eventually(t, "the leader relays the warning", isReported)
		release()
		testutil.Eventually(t, "the follower catches up", func() bool { return follower.Ready() == nil })
		testutil.Eventually(t, "the warning ends", func() bool { return !isReported() })
	})
}

// TestLinkedStateFileNeedsRoomForASnapshot checks that a follower measures the disk of its linked state file before it
// accepts a snapshot.
func TestLinkedStateFileNeedsRoomForASnapshot(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		var other raftstore.Config
		onSmallDisk(t)(&other)
		disk := filepath.Dir(other.Dir)
		c := testcluster.Start(t, 3, onSmallDisk(t), func(cfg *raftstore.Config) { cfg.DiskReserve = 512 << 10 })
		defer c.Stop()
		leader, follower := c.Leader(), c.Followers()[0]
		follower.Stop()
		link, target := filepath.Join(follower.Config.Dir, "state.db"), filepath.Join(disk, "state.db")
		content, err := os.ReadFile(link)
		testutil.OK(t, err)
		testutil.OK(t, os.WriteFile(target, bytes.TrimRight(content, "\x00"), 0o600)) // Keep the file sparse.
		testutil.OK(t, os.Truncate(target, int64(len(content))))
		testutil.OK(t, os.Remove(link))
		testutil.OK(t, os.Symlink(target, link))
		writeSteadily(t, leader, 400, 100)
		release := testutil.FillDisk(t, disk, 1<<20)
		follower.Start()
		testutil.Eventually(t, "the follower names the linked disk", func() bool {
			warning := diskfault.Find(follower.Status().DiskTrouble, diskfault.NoRoomForSnapshot)
			return strings.Contains(warning, disk+",")
		})
		release()
		testutil.Eventually(t, "the follower catches up", func() bool { return follower.Ready() == nil })
	})
}
