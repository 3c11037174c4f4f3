package testcluster

import (
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A Hold pauses the traffic to a node after a number of bytes, for example in the middle of a snapshot. It affects only
// connections that are opened to the node after the Hold was created. Each such connection delivers the given number of
// bytes, and then blocks until Release is called or the connection is closed.
type Hold struct {
	bytes    int
	fabric   *fabric
	to       string
	reached  chan struct{}
	released chan struct{}
	once     [2]sync.Once
}

// Hold pauses each new connection to the node after the given number of bytes. It replaces the node's previous Hold, if
// any.
func (n *Node) Hold(bytes int) *Hold {
	h := &Hold{bytes: bytes, fabric: n.c.fabric, to: n.Config.Name, reached: make(chan struct{}),
		released: make(chan struct{})}
	h.fabric.mu.Lock()
	h.fabric.holds[h.to] = h
	h.fabric.mu.Unlock()
	n.c.t.Cleanup(h.Release)
	return h
}

// Reached returns a channel that is closed when the first connection blocks at the Hold's byte limit.
func (h *Hold) Reached() <-chan struct{} { return h.reached }

// Release ends the Hold and unblocks all paused connections. It may be called more than once.
func (h *Hold) Release() {
	h.once[0].Do(func() {
		h.fabric.mu.Lock()
		if h.fabric.holds[h.to] == h {
			delete(h.fabric.holds, h.to)
		}
		h.fabric.mu.Unlock()
		close(h.released)
	})
}

// write writes p to c. Once c has sent as many bytes as the Hold allows, write blocks until the Hold is released or the
// connection is closed.
func (h *Hold) write(c *conn, p []byte) (int, error) {
	select {
	case <-h.released:
		return c.Conn.Write(p)
	default:
	}
	now := min(len(p), h.bytes-c.sent)
	n, err := c.Conn.Write(p[:now])
	c.sent += n
	if err != nil || n == len(p) {
		return n, err
	}
	h.once[1].Do(func() { close(h.reached) })
	h.wait(c)
	rest, err := c.Conn.Write(p[n:])
	return n + rest, err
}

// wait blocks until the Hold is released or either end of c is closed.
func (h *Hold) wait(c *conn) {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for {
		select {
		case <-h.released:
			return
		case <-c.closed:
			return
		case <-t.C:
			if peerClosed(c.Conn) {
				return
			}
		}
	}
}

// peerClosed reports whether the other end has closed the connection.
func peerClosed(c net.Conn) (closed bool) {
	tcp, ok := c.(*net.TCPConn)
	if !ok { // An in-memory connection: an empty write fails if the other end is closed.
		_, err := c.Write(nil)
		return err != nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		isEOF := n == 0 && err == nil
		hasFailed := err != nil && err != unix.EAGAIN && err != unix.EINTR
		closed = isEOF || hasFailed
	})
	return closed || err != nil
}
