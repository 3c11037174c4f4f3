package peernet

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/sysmem"
)

const (
	// rpcTimeout is the maximum wait for each pieceSize bytes of an incoming Raft request. It is longer than the
	// sender's timeout (transportTimeout in package raftnode).
	rpcTimeout = 15 * time.Second

	// pieceTimeout is the maximum wait for each pieceSize bytes of an incoming snapshot. It is short because Raft
	// handles no other request during a snapshot, and this node's vote may be needed to replace the sending leader.
	pieceTimeout = 3 * time.Second
	pieceSize    = 16 << 10

	// smallRPC is the size, in bytes, above which an incoming Raft request must acquire one of the largeRPCSlots.
	smallRPC = 1 << 20

	// largeRPCs is the maximum number of Raft requests larger than smallRPC that this node receives from members
	// concurrently. The limit bounds their memory. All non-members together may send one additional large request.
	largeRPCs = 3
)

var errNoSlot = errors.New("too many concurrent large Raft requests")

// largeRPCSlots holds the semaphores that limit concurrent large Raft requests, one for members and one for all other
// senders.
type largeRPCSlots struct{ members, others chan struct{} }

func newLargeRPCSlots() *largeRPCSlots {
	return &largeRPCSlots{members: make(chan struct{}, largeRPCs), others: make(chan struct{}, 1)}
}

// An rpcConn is an incoming connection that validates Raft requests before Raft reads their bytes, and limits their
// size and duration. Only one goroutine may read from it.
type rpcConn struct {
	net.Conn
	scan   *scanner
	slots  func() chan struct{} // slots returns the semaphore that limits this sender's large requests.
	refuse func(error)          // refuse logs why the connection is being closed.

	timed bool // timed is set while a read deadline is active.
	// piece is how many bytes of the current chunk of a request or snapshot have arrived. A chunk has pieceSize bytes.
	piece int
	// unpaced is how many bytes of large requests have arrived since paceDecoder last checked the memory.
	unpaced int
	// waited is how long this connection has waited for the current chunk (pieceSize bytes) of an incoming snapshot.
	waited time.Duration
	slot   chan struct{} // slot is the semaphore that this connection last acquired to receive a large request.
	taken  atomic.Bool
	closed atomic.Bool
}

func (c *rpcConn) Read(p []byte) (int, error) {
	// Only a few large requests may be received at a time, each holding a semaphore slot. Release this connection's
	// slot if its large request is complete. Raft is done with that request, because it calls Read again only after
	// responding.
	if !c.isLarge() {
		c.releaseSlot()
	}
	began, inSnapshot := time.Now(), c.scan.inSnapshot()
	if inSnapshot {
		if err := c.SetReadDeadline(began.Add(pieceTimeout - c.waited)); err != nil {
			return 0, err
		}
	}
	n, err := c.Conn.Read(p)
	c.piece += n
	c.waited += time.Since(began)
	progressed := c.piece >= pieceSize
	if progressed {
		c.piece = 0
	}
	if progressed || !inSnapshot {
		c.waited = 0
	}
	if n == 0 {
		return n, err
	}
	bad := c.scan.scan(p[:n])
	if bad == nil && c.isLarge() {
		bad = c.acquireSlot()
		c.paceDecoder(n)
	}
	if bad != nil {
		c.refuse(bad)
		return 0, bad
	}
	return n, errors.Join(err, c.setDeadline(progressed))
}

// isLarge reports whether the request being read has exceeded smallRPC bytes.
func (c *rpcConn) isLarge() bool {
	return !c.scan.between() && !c.scan.inSnapshot() && c.scan.size > smallRPC
}

// paceDecoder keeps the garbage of Raft's decoder within the memory, after n bytes of a large request have arrived. The
// decoder copies all that it has of an entry for every 256 KiB, which makes 34 MiB of garbage for an entry of 4 MiB.
func (c *rpcConn) paceDecoder(n int) {
	c.unpaced += n
	if c.unpaced >= sysmem.LargeBytes {
		c.unpaced = 0
		sysmem.AwaitCollector(c.scan.size)
	}
}

// setDeadline sets a read deadline when a request begins or has progressed, and clears it when the request is complete.
func (c *rpcConn) setDeadline(progressed bool) error {
	switch between := c.scan.between(); {
	case between && c.timed:
		c.timed = false
		return c.SetReadDeadline(time.Time{})
	case !between && (!c.timed || progressed):
		c.timed = true
		return c.SetReadDeadline(time.Now().Add(rpcTimeout))
	}
	return nil
}

func (c *rpcConn) acquireSlot() error {
	if c.taken.Load() {
		return nil
	}
	c.slot = c.slots()
	t := time.NewTimer(rpcTimeout)
	defer t.Stop()
	select {
	case c.slot <- struct{}{}:
	case <-t.C:
		return errNoSlot
	}
	c.taken.Store(true)
	if c.closed.Load() {
		c.releaseSlot()
	}
	return nil
}

func (c *rpcConn) releaseSlot() {
	if c.taken.CompareAndSwap(true, false) {
		<-c.slot
	}
}

// Close closes the connection and releases its large-request slot. It is safe to call concurrently and more than once.
func (c *rpcConn) Close() error {
	c.closed.Store(true)
	err := c.Conn.Close()
	c.releaseSlot()
	return err
}
