package peernet

import (
	"errors"
	"net"
	"sync/atomic"
	"time"
)

const (
	// rpcTimeout bounds the time from the first byte of a Raft request to its last. A sender gives up earlier:
	// see transportTimeout in package raftnode.
	rpcTimeout = 15 * time.Second

	// pieceTimeout bounds the wait for each further pieceSize bytes of a snapshot. Raft answers nobody meanwhile, and
	// this node may be needed to replace the leader that sends it.
	pieceTimeout = 3 * time.Second
	pieceSize    = 64 << 10

	// smallRPC is how long a request may be without a turn.
	smallRPC = 1 << 20

	// largeRPCs bounds the memory for longer requests: so many of members are received and handled at once, and one of
	// all other senders.
	largeRPCs = 3
)

var errNoSlot = errors.New("too many long Raft requests at once")

// turns are taken by connections with long requests.
type largeRPCSlots struct{ members, others chan struct{} }

func newLargeRPCSlots() *largeRPCSlots {
	return &largeRPCSlots{members: make(chan struct{}, largeRPCs), others: make(chan struct{}, 1)}
}

// An rpcConn is a connection whose Raft requests are scanned before Raft gets their bytes. One goroutine reads.
type rpcConn struct {
	net.Conn
	scan   *scanner
	slots  func() chan struct{} // those that the sender may take
	refuse func(error)          // logs why the connection is closed

	timed  bool          // a read deadline is set
	piece  int           // bytes of a snapshot since the last whole piece
	waited time.Duration // for them
	slot   chan struct{} // where a turn was taken last
	taken  atomic.Bool
	closed atomic.Bool
}

func (c *rpcConn) Read(p []byte) (int, error) {
	if !c.isLarge() { // Raft reads on when it has answered the request before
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
	if !inSnapshot || c.piece >= pieceSize {
		c.piece, c.waited = 0, 0
	}
	if n == 0 {
		return n, err
	}
	bad := c.scan.scan(p[:n])
	if bad == nil && c.isLarge() {
		bad = c.acquireSlot()
	}
	if bad != nil {
		c.refuse(bad)
		return 0, bad
	}
	return n, errors.Join(err, c.setDeadline())
}

// long tells whether the request that is being read is a long one.
func (c *rpcConn) isLarge() bool {
	return !c.scan.between() && !c.scan.inSnapshot() && c.scan.size > smallRPC
}

// setDeadline limits the time for the rest of a request.
func (c *rpcConn) setDeadline() error {
	switch between := c.scan.between(); {
	case between && c.timed:
		c.timed = false
		return c.SetReadDeadline(time.Time{})
	case !between && !c.timed:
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

// Close may be called by any goroutine, and more than once.
func (c *rpcConn) Close() error {
	c.closed.Store(true)
	err := c.Conn.Close()
	c.releaseSlot()
	return err
}
