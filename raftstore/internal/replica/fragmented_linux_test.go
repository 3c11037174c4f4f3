package replica_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// put stores size bytes under the key prefix followed by number.
func put(t *testing.T, n *testcluster.Node, prefix string, number, size int) error {
	record := wire.Record{Value: make([]byte, size)}
	_, err := n.Put(t.Context(), fmt.Append(nil, prefix, number), record, wire.Condition{})
	return err
}

// erase deletes a key that put has stored.
func erase(t *testing.T, n *testcluster.Node, prefix string, number int) {
	t.Helper()
	testutil.OK(t, n.Erase(t.Context(), fmt.Append(nil, prefix, number), wire.Condition{}))
	time.Sleep(5 * time.Millisecond)
}

// loginBytes is the size of a login, which takes one page of the state file.
var loginBytes = os.Getpagesize() * 3 / 4

// scatterFreePages stores logins of the given total size and deletes every other login. That leaves free pages in which
// no larger value fits. It returns the number of logins that it has stored.
func scatterFreePages(t *testing.T, n *testcluster.Node, bytes int) (logins int) {
	logins = bytes / os.Getpagesize()
	for i := range logins {
		testutil.OK(t, put(t, n, "login", i, loginBytes))
		time.Sleep(5 * time.Millisecond)
	}
	for i := 0; i < logins; i += 2 {
		erase(t, n, "login", i)
	}
	synctest.Sleep(2 * time.Minute) // The node deletes its dead items.
	return logins
}

// watchStateFile returns a function that reports whether n has replaced its state file since the call.
func watchStateFile(t *testing.T, n *testcluster.Node) (wasReplaced func() bool) {
	stat := func() os.FileInfo {
		info, err := os.Stat(filepath.Join(n.Config.Dir, "state.db"))
		testutil.OK(t, err)
		return info
	}
	first := stat()
	return func() bool { return !os.SameFile(first, stat()) }
}

// TestConstantDataNeedNoOperator rewrites logins beside a few large values, which makes the state file grow.
func TestConstantDataNeedNoOperator(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, onSmallDisk(t))
		defer c.Stop()
		n, random := c.Leader(), rand.New(rand.NewPCG(1, 1))
		var watches []func() bool
		for _, member := range c.Running() {
			watches = append(watches, watchStateFile(t, member))
		}
		for round := range 200 {
			for range 20 {
				testutil.OK(t, put(t, n, "login", random.IntN(300), 3000))
			}
			testutil.OK(t, put(t, n, "page", random.IntN(2), 100_000+random.IntN(300_000)))
			if round%50 == 0 {
				testutil.OK(t, n.Backup(t.Context(), io.Discard))
			}
			synctest.Sleep(time.Second)
		}
		for i, wasReplaced := range watches {
			if !wasReplaced() {
				t.Errorf("node %d has not compacted itself", i+1)
			}
		}
		if got := n.Status().Databases.List()[0].Evicted; got != 0 {
			t.Errorf("%d keys were evicted", got)
		}
		rafttest.WantSameState(t, c)
	})
}

// These are amounts of free space on the simulated disk of a sparseNode.
const (
	onlyTheReserve = 4 << 20
	shortOfSpace   = 12 << 20
	ampleSpace     = 1 << 30
)

// A sparseNode is a standalone node whose state file has many scattered free pages.
type sparseNode struct {
	*testcluster.Node
	free        atomic.Int64 // free is the space on its simulated disk.
	wasReplaced func() bool
	// attempts counts the measurements of the disk during which the status has shown a compaction.
	attempts atomic.Int64
}

func startSparseNode(t *testing.T, free int64) *sparseNode {
	n := new(sparseNode)
	n.free.Store(free)
	var running atomic.Pointer[testcluster.Node]
	c := testcluster.Start(t, 1, func(cfg *raftstore.Config) {
		cfg.DiskReserve, cfg.Sessions = onlyTheReserve, 10_000
		rafttest.SetDiskSpace(cfg, func() (free, size int64) {
			if node := running.Load(); node != nil && strings.Contains(node.Status().Doing, "fragmented") {
				n.attempts.Add(1)
			}
			return n.free.Load(), ampleSpace
		})
	})
	n.Node = c.Leader()
	running.Store(n.Node)
	n.wasReplaced = watchStateFile(t, n.Node)
	scatterFreePages(t, n.Node, 6<<20)
	return n
}

// grow stores 500 kB in values of the given size, and then lets a minute pass.
func (n *sparseNode) grow(t *testing.T, valueBytes int) {
	for i := range 500_000 / valueBytes {
		testutil.OK(t, put(t, n.Node, "page", i, valueBytes))
		time.Sleep(time.Second)
	}
	synctest.Sleep(time.Minute)
}

func (n *sparseNode) warns() bool {
	return strings.HasPrefix(n.Status().DiskTrouble, diskfault.Fragmented)
}

func (n *sparseNode) waitUntilCompacted(t *testing.T) {
	testutil.Eventually(t, "the node compacts itself, and the warning ends", func() bool {
		return n.wasReplaced() && n.Status().DiskTrouble == ""
	})
}

func TestWhenANodeCompactsItself(t *testing.T) {
	testutil.Large(t)
	for name, c := range map[string]struct {
		free            int64
		valueBytes      int
		compacts, warns bool
	}{
		"short of space":   {free: shortOfSpace, valueBytes: 100_000, compacts: true},
		"ample space":      {free: ampleSpace, valueBytes: 100_000},
		"only logins":      {free: shortOfSpace, valueBytes: 10_000},
		"no room for copy": {free: onlyTheReserve, valueBytes: 100_000, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				n := startSparseNode(t, c.free)
				defer n.Stop()
				n.grow(t, c.valueBytes)
				wasShown := n.attempts.Load() > 0
				if n.wasReplaced() != c.compacts || wasShown != c.compacts || n.warns() != c.warns {
					t.Fatalf("compacted: %t; shown: %t; warns: %t", n.wasReplaced(), wasShown, n.warns())
				}
				if c.warns { // Follow the warning's advice.
					n.free.Store(shortOfSpace)
					n.waitUntilCompacted(t)
				}
			})
		})
	}
}

func TestFailedCompactionWaits(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		n := startSparseNode(t, shortOfSpace)
		defer n.Stop()
		obstacle := filepath.Join(n.Config.Dir, "state.db.compact")
		testutil.OK(t, os.MkdirAll(filepath.Join(obstacle, "other"), 0o700))
		n.grow(t, 100_000)
		// The node measures its disk ten times per second. It may try once in five seconds.
		if attempts := n.attempts.Load(); attempts < 2 || attempts > 50 || !n.warns() {
			t.Errorf("after %d attempts, the status says %q", attempts, n.Status().DiskTrouble)
		}
		testutil.OK(t, os.RemoveAll(obstacle))
		n.waitUntilCompacted(t)
	})
}

// TestOperatorEndsTheWarning checks that Compact and Purge end the warning about a failed attempt at once.
func TestOperatorEndsTheWarning(t *testing.T) {
	testutil.Large(t)
	for name, compact := range map[string]func(*raftstore.Store, context.Context) (raftstore.Compacted, error){
		"compact": (*raftstore.Store).Compact,
		"purge":   (*raftstore.Store).Purge,
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			n := startSparseNode(t, shortOfSpace)
			defer n.Stop()
			obstacle := filepath.Join(n.Config.Dir, "state.db.compact")
			testutil.OK(t, os.MkdirAll(filepath.Join(obstacle, "other"), 0o700))
			n.grow(t, 100_000)
			attempts := n.attempts.Load()
			testutil.Eventually(t, "a wait begins", func() bool { return n.attempts.Load() > attempts && n.warns() })
			testutil.OK(t, os.RemoveAll(obstacle))
			_, err := compact(n.Store, t.Context())
			testutil.OK(t, err)
			if n.warns() {
				t.Errorf("the status still says %q", n.Status().DiskTrouble)
			}
		})
	}
}

// TestPostponedCompactionWarns checks the warning and its advice while a backup keeps reading the state file.
func TestPostponedCompactionWarns(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		n := startSparseNode(t, ampleSpace)
		defer n.Stop()
		n.grow(t, 100_000)
		reader, writer := io.Pipe()
		defer reader.Close()
		go func() { writer.CloseWithError(n.Backup(t.Context(), writer)) }()
		_, err := reader.Read(make([]byte, 1))
		testutil.OK(t, err)
		n.free.Store(shortOfSpace)
		synctest.Sleep(10 * time.Second)
		if n.warns() {
			t.Fatal("a short backup causes a warning")
		}
		synctest.Sleep(15 * time.Second)
		if trouble := n.Status().DiskTrouble; !n.warns() || !strings.Contains(trouble, "pause that work") {
			t.Fatalf("the status says %q", trouble)
		}
		_, err = io.Copy(io.Discard, reader)
		testutil.OK(t, err)
		n.waitUntilCompacted(t)
	})
}

// TestScatteredPagesAreNoReserve checks that a full disk refuses values that fit into none of the free pages. Deletions
// must continue, and make the node accept writes again.
func TestScatteredPagesAreNoReserve(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, onSmallDisk(t), func(cfg *raftstore.Config) { cfg.Sessions = 0 })
		defer c.Stop()
		n := c.Leader()
		logins := scatterFreePages(t, n, 7<<20)
		testutil.FillDisk(t, filepath.Dir(n.Config.Dir), 2<<20)
		pages := 0
		for ; ; pages++ {
			if err := put(t, n, "page", pages, 5*os.Getpagesize()); err == store.ErrFull {
				break
			} else if err != nil {
				t.Fatalf("page %d: %v", pages, err)
			}
			synctest.Sleep(time.Second)
		}
		if trouble := n.Status().DiskTrouble; pages == 0 || !strings.Contains(trouble, diskfault.OwnDiskFull) {
			t.Fatalf("%d pages were stored, and the status says %q", pages, trouble)
		}
		for i := 1; i < logins; i += 2 {
			erase(t, n, "login", i)
		}
		for i := range pages {
			erase(t, n, "page", i)
		}
		testutil.Eventually(t, "a login is accepted", func() bool { return put(t, n, "login", 0, loginBytes) == nil })
	})
}
