package raftstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// erasedUser is part of every key and value that a purge must erase.
const erasedUser = "ALICE"

// startPurgeCluster starts a cluster at the newest level, and stores the erased user in every node's state file.
func startPurgeCluster(t *testing.T, nodes int, change ...func(*raftstore.Config)) *testcluster.Cluster {
	t.Helper()
	c := testcluster.Start(t, nodes, change...)
	c.Newest()
	value := bytes.Repeat([]byte(erasedUser), 10_000) // Later writes reuse only some of its pages.
	_, err := c.Leader().Put(rafttest.Ctx(t), []byte(erasedUser), wire.Record{Value: value}, wire.Condition{})
	testutil.OK(t, err)
	flushStateFiles(t, c)
	return c
}

func flushStateFiles(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.Agree()
	for _, n := range c.Running() {
		testutil.OK(t, testhook.Of(n.Store).Replica.State.Flush())
	}
}

func deleteUser(t *testing.T, n *testcluster.Node) {
	t.Helper()
	testutil.OK(t, n.Erase(rafttest.Ctx(t), []byte(erasedUser), wire.Condition{}))
}

func filesWithUser(t *testing.T, n *testcluster.Node) []string {
	t.Helper()
	return rafttest.FilesContaining(t, n.Config.Dir, []byte(erasedUser))
}

// wantPurged purges n, and checks that none of its files contains the erased user.
func wantPurged(t *testing.T, n *testcluster.Node) {
	t.Helper()
	_, err := n.Purge(t.Context())
	testutil.OK(t, err)
	if files := filesWithUser(t, n); len(files) > 0 {
		t.Errorf("after the purge of %s, the user is still in %v", n.Config.Name, files)
	}
}

// wantPurgeError checks that err is the error want, and that its message has the given advice.
func wantPurgeError(t *testing.T, err, want error, advice string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), advice) {
		t.Fatalf("Purge returned %v, want %v with %q", err, want, advice)
	}
}

// startPurge purges n in the background, and returns a channel for the result.
func startPurge(ctx context.Context, n *testcluster.Node) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := n.Purge(ctx)
		result <- err
	}()
	return result
}

// TestPurge removes data in every way, purges a busy cluster, and searches all its files.
func TestPurge(t *testing.T) {
	testutil.LargeButRaced(t)
	t.Parallel()
	for _, kind := range []raftstore.LogKind{raftstore.LogBolt, raftstore.LogWAL} {
		t.Run(kind.String(), func(t *testing.T) {
			rafttest.PlainAndSealed(t, func(t *testing.T, seal func(*raftstore.Config)) {
				testPurge(t, startPurgeCluster(t, 3, seal, func(cfg *raftstore.Config) { cfg.RaftLog = kind }))
			})
		})
	}
}

func testPurge(t *testing.T, c *testcluster.Cluster) {
	leader, followers := c.Leader(), c.Followers()
	if leader.Config.Seal != "" { // The first purge of plaintext must not do the work of Purge.
		for _, n := range c.Running() {
			testutil.Eventually(t, "the files are sealed", func() bool { return n.Status().SealedSince != nil })
		}
	}
	const ttl = 5 * time.Second
	r := rafttest.DialRedis(t, followers[0].Store)
	r.Send("SET expired:ALICE ALICE EX 5\r\nSET overwritten ALICE\r\nHSET hash ALICE ALICE bob bob\r\n" +
		"SET popped:ALICE ALICE\r\nPUBLISH inbox:ALICE ALICE\r\nSELECT 1\r\nSET flushed:ALICE ALICE\r\n")
	r.Want("+OK\r\n+OK\r\n:2\r\n+OK\r\n:0\r\n+OK\r\n+OK\r\n")
	testutil.OK(t, leader.Add(rafttest.Ctx(t), []byte(erasedUser), []byte(erasedUser), time.Hour))
	flushStateFiles(t, c)
	synctest.Sleep(ttl) // on the fake clock
	_, err := leader.Commit(rafttest.Ctx(t), []wire.Part{{Do: wire.DoEmpty, DB: 1}})
	testutil.OK(t, err)
	r.Send("SELECT 0\r\nSET overwritten bob\r\nHDEL hash ALICE\r\nGETDEL popped:ALICE\r\nDEL ALICE\r\n")
	r.Want("+OK\r\n+OK\r\n:1\r\n$5\r\nALICE\r\n:1\r\n")
	testutil.OK(t, leader.Remove(rafttest.Ctx(t), []byte(erasedUser)))

	w := rafttest.StartWorkload(t, c.Running()...)
	for _, n := range append([]*testcluster.Node{leader}, followers...) {
		w.WaitForAcks(8)
		if files := filesWithUser(t, n); len(files) < 2 || !slices.Contains(files, datadir.StateFile) {
			t.Fatalf("before the purge, the user is in %v, want the state file and the Raft log", files)
		}
		wantPurged(t, n)
	}
	r.Send("GET overwritten\r\nHKEYS hash\r\n")
	r.Want("$3\r\nbob\r\n*1\r\n$3\r\nbob\r\n")
	w.End()
	for _, n := range c.Running() {
		if rafttest.ReceivedIndex(t, n.Config.Dir) > 0 {
			t.Errorf("%s has needed a snapshot", n.Config.Name)
		}
	}
	c.Stop()
	c.Start()
	w.Verify(c, c.Leader())
	for _, n := range c.Running() {
		if files := filesWithUser(t, n); len(files) > 0 {
			t.Errorf("after a restart of %s, the user is in %v", n.Config.Name, files)
		}
	}
}

// TestPurgeOfALaggingFollower checks that a follower that has not applied the deletion reports no success, and that a
// leader is purged without that follower.
func TestPurgeOfALaggingFollower(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startPurgeCluster(t, 3)
		leader, behind := c.Leader(), c.Followers()[0]
		behind.Isolate()
		deleteUser(t, leader)
		_, err := behind.Purge(t.Context())
		wantPurgeError(t, err, raftstore.ErrBusy, "has not caught up with its cluster; retry")
		wantPurged(t, leader)
		behind.Heal()
		rafttest.WaitForCatchUp(t, behind, leader)
		wantPurged(t, behind)
	})
}

func TestPurgeAfterAnInterruptedTransaction(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startPurgeCluster(t, 1)
		n := c.Leader()
		// Leave what a proxy leaves if it is killed before it commits a large collection.
		tree := storetest.NewTree(3, 7, 200)
		owner := tree.RootPart(internalkey.StagingPrefix + "7")
		owner.Timeout = time.Minute
		_, err := n.Commit(rafttest.Ctx(t), append(tree.Pages, owner))
		testutil.OK(t, err)
		rafttest.Add(t, n.Store, 1)
		n.Restart()
		deleteUser(t, n)
		if len(rafttest.FilesContaining(t, n.Config.Dir, tree.Root)) == 0 {
			t.Fatal("no file contains the staged collection")
		}
		wantPurged(t, n)
		for _, part := range append(tree.Pages, owner) {
			if files := rafttest.FilesContaining(t, n.Config.Dir, part.Value); len(files) > 0 {
				t.Fatalf("the staged collection is still in %v", files)
			}
		}
		rafttest.WantSession(t, n.Store, 1)
	})
}

// TestPurgeDuringARestore checks that Purge fails while a restore keeps staging a backup with the erased user, and
// that it waits for the expiry of a stalled restore.
func TestPurgeDuringARestore(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startPurgeCluster(t, 1)
		n := c.Leader()
		deleteUser(t, n)
		stageRecord := func(key string) {
			r := backup.Record{State: true, ID: []byte(key), Data: []byte(key), Expiry: 1 << 60}
			testutil.OK(t, n.Stage(rafttest.Ctx(t), r.Append(nil)))
		}
		testutil.OK(t, n.Stage(rafttest.Ctx(t), nil))
		stageRecord(erasedUser)
		result := startPurge(t.Context(), n)
		synctest.Sleep(100 * time.Second) // on the fake clock
		stageRecord("another")
		wantPurgeError(t, <-result, raftstore.ErrBusy, "a restore or a large transaction is still running")
		wantPurged(t, n)
	})
}

// stallInPurge starts a purge of n, and returns when the purge waits for a reader of the old state file.
func stallInPurge(ctx context.Context, t *testing.T, n *testcluster.Node) (reader io.Closer, result <-chan error) {
	t.Helper()
	machine := testhook.Of(n.Store).Replica.State
	_, reader, err := machine.Stream()
	testutil.OK(t, err)
	t.Cleanup(func() { reader.Close() })
	result = startPurge(ctx, n)
	testutil.Eventually(t, "the state file is compacted", machine.ReadsReplacedFile)
	return reader, result
}

// TestPurgeWhileASnapshotIsSent checks that Purge reports no success while the old state file is being read.
func TestPurgeWhileASnapshotIsSent(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startPurgeCluster(t, 1).Leader()
		deleteUser(t, n)
		reader, result := stallInPurge(t.Context(), t, n)
		wantPurgeError(t, <-result, raftstore.ErrBusy, "still reading the old state file")
		_, err := n.Purge(t.Context())
		wantPurgeError(t, err, raftstore.ErrBusy, "already being compacted or replaced; retry")
		reader.Close()
		synctest.Wait()

		reader, result = stallInPurge(t.Context(), t, n)
		_, err = n.Compact(t.Context())
		wantPurgeError(t, err, raftstore.ErrRefused, "compacting its files")
		reader.Close()
		testutil.OK(t, <-result)
	})
}

func TestPurgeIsCanceled(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		_, result := stallInPurge(ctx, t, startPurgeCluster(t, 1).Leader())
		cancel()
		wantPurgeError(t, <-result, context.Canceled, "deleted data may remain")
	})
}

// TestPurgeLosesItsCluster checks a node that is cut off after its compaction.
func TestPurgeLosesItsCluster(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startPurgeCluster(t, 3).Followers()[0]
		reader, result := stallInPurge(t.Context(), t, n)
		n.Isolate()
		reader.Close()
		wantPurgeError(t, <-result, raftstore.ErrBusy, "cannot commit a new Raft log entry")
	})
}

// TestSnapshotUndoesAPurge checks that a follower reports no success if it installs the leader's state file, which
// still has the erased user, after its own compaction.
func TestSnapshotUndoesAPurge(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startPurgeCluster(t, 3)
		leader, n := c.Leader(), c.Followers()[0]
		deleteUser(t, leader)
		_, result := stallInPurge(t.Context(), t, n)
		n.Isolate()
		missed := leader.Status().LastIndex + 1
		for i := range 5 {
			rafttest.Add(t, leader.Store, i)
		}
		rafttest.TrimLogsPast(t, missed, c.Others(n)...)
		n.Heal()
		wantPurgeError(t, <-result, raftstore.ErrBusy, "purge the leader, and then this node")
		if !slices.Contains(filesWithUser(t, n), datadir.StateFile) {
			t.Error("the snapshot has not brought the user back")
		}
		wantPurged(t, leader)
		wantPurged(t, n)
	})
}

// TestPurgeWithOtherFiles checks which files in the data directory make Purge fail, and which it removes or ignores.
func TestPurgeWithOtherFiles(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startPurgeCluster(t, 1).Leader()
		deleteUser(t, n)
		create := func(name, content string) {
			path := filepath.Join(n.Config.Dir, name)
			testutil.OK(t, os.MkdirAll(filepath.Dir(path), 0o700))
			testutil.OK(t, os.WriteFile(path, []byte(content), 0o600))
		}
		for _, name := range []string{"diverged-1234/state.db", "state.db.bak", "raft.db.1", "wal.copy/1.wal"} {
			create(name, erasedUser)
			top, _, _ := strings.Cut(name, "/")
			_, err := n.Purge(t.Context())
			wantPurgeError(t, err, raftstore.ErrRefused, "delete them, and retry: "+filepath.Join(n.Config.Dir, top))
			testutil.OK(t, os.RemoveAll(filepath.Join(n.Config.Dir, top)))
		}
		for _, name := range []string{"snapshots/incoming.db", "snapshots/received.db"} {
			create(name, erasedUser)
			_, err := n.Purge(t.Context())
			wantPurgeError(t, err, raftstore.ErrBusy, "copy of the leader's state file")
			testutil.OK(t, os.Remove(filepath.Join(n.Config.Dir, name)))
		}
		create("state.db.compact", erasedUser)
		create("raft.db.compact", erasedUser)
		create("notes.txt", "a file of the operator")
		wantPurged(t, n)
	})
}

// TestPurgeWithAnUndeletableSegment checks that Purge notices a segment file that raft-wal has failed to delete.
func TestPurgeWithAnUndeletableSegment(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startPurgeCluster(t, 1, func(cfg *raftstore.Config) { cfg.RaftLog = raftstore.LogWAL }).Leader()
		deleteUser(t, n)
		// Not even root can unlink a directory that has contents.
		segment := filepath.Join(n.Config.Dir, "wal", "00000000000000000001-00000000000000ff.wal")
		testutil.OK(t, os.MkdirAll(filepath.Join(segment, "contents"), 0o700))
		_, err := n.Purge(t.Context())
		if !strings.Contains(fmt.Sprint(err), "segment file of the Raft log cannot be deleted") {
			t.Errorf("Purge returned %v", err)
		}
		testutil.OK(t, os.Chmod(segment, 0o700))
		testutil.OK(t, os.RemoveAll(segment))
		wantPurged(t, n)
	})
}

// startWithGatedFollower starts three nodes, and returns the leader and the gate of one follower.
func startWithGatedFollower(t *testing.T) (leader *testcluster.Node, gate *rafttest.Gate) {
	t.Helper()
	gates := map[string]*rafttest.Gate{}
	c := startPurgeCluster(t, 3, func(cfg *raftstore.Config) {
		gates[cfg.Name] = new(rafttest.Gate)
		gates[cfg.Name].Install(cfg)
	})
	return c.Leader(), gates[c.Followers()[0].Config.Name]
}

// TestPurgeWaitsForASlowFollower checks that the leader keeps its log for a while for a follower that is behind.
func TestPurgeWaitsForASlowFollower(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		leader, slow := startWithGatedFollower(t)
		slow.Lock()
		deleteUser(t, leader)
		deletion := leader.Status().LastIndex
		result := startPurge(t.Context(), leader)
		synctest.Sleep(10 * time.Second) // on the fake clock
		if first := leader.Status().LogFirst; first > deletion {
			t.Errorf("the log begins at %d, but the follower has not applied entry %d", first, deletion)
		}
		slow.Unlock()
		testutil.OK(t, <-result)
	})
}

// TestPurgeOfAGrowingLog checks a Raft log that grows too long to rewrite while the purge waits for a slow follower.
func TestPurgeOfAGrowingLog(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		leader, slow := startWithGatedFollower(t)
		slow.Lock()
		defer slow.Unlock()
		deleteUser(t, leader)
		before := leader.Status().LastIndex
		result := startPurge(t.Context(), leader)
		testutil.Eventually(t, "the purge has appended its entry", func() bool {
			return leader.Status().LastIndex > before
		})
		record := wire.Record{Value: make([]byte, 1_000_000)}
		for i := range 26 {
			_, err := leader.Put(rafttest.Ctx(t), fmt.Append(nil, "page", i%2), record, wire.Condition{})
			testutil.OK(t, err)
		}
		testutil.OK(t, <-result)
		if files := filesWithUser(t, leader); len(files) > 0 {
			t.Errorf("the user is still in %v", files)
		}
	})
}
