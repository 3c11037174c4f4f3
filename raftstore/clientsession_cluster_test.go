package raftstore_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// forgotten is longer than client sessions are remembered.
const pastClientSessionTTL = 11 * time.Minute

// A request of a node that is suspended for so long that its client session is forgotten, and asks again then, is not
// carried out a second time. What is asked after that is.
func TestNoDuplicateAfterClientSessionExpires(t *testing.T) {
	testutil.Bubble(t, testNoDuplicateAfterClientSessionExpires)
}

func testNoDuplicateAfterClientSessionExpires(t *testing.T) {
	leader, others := startIdleCluster(t, func(cfg *raftstore.Config) { cfg.DiskTimeout = 2 * requestTimeout })
	node := others[0]
	add(t, node.Store, 1) // which opens its client session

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
	add(t, leader.Store, 4) // after what had come before
	if leader.Have(ctxFor(t, requestTimeout), id(2)) == wire.NotOK {
		t.Skip("another write had the disk, and the node was cut off before its own had come")
	}
	testutil.OK(t, leader.Remove(ctxFor(t, requestTimeout), id(2)))
	raftstore.AdvanceLogTime(t, leader.Store, pastClientSessionTTL)
	node.Heal()
	if err := <-added; err != wire.Disconnected {
		t.Errorf("asked again after long: %v", err)
	}
	wantNoSession(t, leader.Store, 2)
	add(t, node.Store, 3)
	wantNoSession(t, node.Store, 2)
}

// Nodes that were idle for longer than their client sessions are remembered serve the next writes, the leader too.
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
