package raftstore_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// pastClientSessionTTL is longer than the time after which an idle client session expires.
const pastClientSessionTTL = 11 * time.Minute

// TestNoDuplicateAfterClientSessionExpires checks that a retried write is not applied twice, even after its client
// session has expired. A follower forwards the write, is isolated until the session expires, and then retries. Later
// writes through that follower must succeed.
func TestNoDuplicateAfterClientSessionExpires(t *testing.T) {
	testutil.Bubble(t, testNoDuplicateAfterClientSessionExpires)
}

func testNoDuplicateAfterClientSessionExpires(t *testing.T) {
	leader, others := startIdleCluster(t, func(cfg *raftstore.Config) { cfg.DiskTimeout = 2 * requestTimeout })
	node := others[0]
	add(t, node.Store, 1) // the first write makes the node open its client session
	synctest.Wait()       // Let pending disk writes finish, so that the next one is the forwarded write.

	release := make(chan struct{})
	disk := leader.OnDiskWrite(func() error {
		<-release
		return nil
	})
	added := make(chan error, 1)
	go func() { added <- node.Add(ctxFor(t, requestTimeout), id(2), data(2), time.Hour) }()
	<-disk.Reached()
	node.Isolate()
	close(release)
	add(t, leader.Store, 4) // Writes apply in order, so this call also waits for the forwarded write.
	wantSession(t, leader.Store, 2)
	testutil.OK(t, leader.Remove(ctxFor(t, requestTimeout), id(2)))
	raftstore.AdvanceLogTime(t, leader.Store, pastClientSessionTTL)
	node.Heal()
	if err := <-added; err != wire.Disconnected {
		t.Errorf("retry after the client session expired: got %v, want Disconnected", err)
	}
	wantNoSession(t, leader.Store, 2)
	add(t, node.Store, 3)
	wantNoSession(t, node.Store, 2)
}

// TestWritesAfterLongIdle checks that all nodes, including the leader, accept writes after being idle for so long that
// their client sessions have expired.
func TestWritesAfterLongIdle(t *testing.T) { testutil.Bubble(t, testWritesAfterLongIdle) }

func testWritesAfterLongIdle(t *testing.T) {
	c := testcluster.Start(t, 3)
	leader := c.Leader()
	for i, n := range c.Running() {
		add(t, n.Store, i)
	}
	raftstore.AdvanceLogTime(t, leader.Store, pastClientSessionTTL)
	const each = 20
	var wg sync.WaitGroup
	errs := make(chan error, 3*each)
	for i, n := range c.Running() {
		for j := range each {
			wg.Go(func() {
				k := 100*(i+1) + j
				if err := n.Add(ctxFor(t, requestTimeout), id(k), data(k), time.Hour); err != nil {
					errs <- fmt.Errorf("add on %s: %w", n.Config.Name, err)
				}
			})
		}
	}
	wg.Wait()
	close(errs)
	for err := range errs {
		t.Error(err)
	}
}
