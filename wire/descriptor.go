package wire

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

func (a Address) listenDescriptor() (net.Listener, error) {
	if !a.pair {
		listening, err := a.isListening()
		if err != nil {
			return nil, err
		}
		if listening {
			f, err := claimDescriptor(a.read, a)
			if err != nil {
				return nil, err
			}
			defer f.Close()
			return net.FileListener(f)
		}
	}
	nc, err := a.dialDescriptor()
	if err != nil {
		return nil, err
	}
	return newSingleConnListener(nc), nil
}

func (a Address) dialDescriptor() (net.Conn, error) {
	if !a.pair {
		listening, err := a.isListening()
		if err != nil {
			return nil, err
		}
		if listening {
			return nil, &addressError{a.String(), "cannot connect through a listening socket"}
		}
		f, err := claimDescriptor(a.read, a)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return net.FileConn(f)
	}
	r, err := claimDescriptor(a.read, a)
	if err != nil {
		return nil, err
	}
	w := r
	if a.write != a.read {
		if w, err = claimDescriptor(a.write, a); err != nil {
			r.Close()
			return nil, err
		}
	}
	c := &pairConn{r: r, w: w, local: a, remote: a}
	// inetd passes a TCP connection as a pair. Its real addresses show whether the client is on another machine.
	if nc, err := net.FileConn(r); err == nil {
		defer nc.Close()
		if _, isTCP := nc.(*net.TCPConn); isTCP {
			c.local, c.remote = nc.LocalAddr(), nc.RemoteAddr()
		}
	}
	return c, nil
}

// isListening reports whether the file descriptor of an FD: address is a listening socket. It fails if the descriptor
// is not a socket, or if an earlier Listen or Dial has already taken ownership of the descriptor.
func (a Address) isListening() (bool, error) {
	claimed.Lock()
	defer claimed.Unlock()
	if claimed.numbers[a.read] {
		return false, errAlreadyClaimed(a.read, a)
	}
	v, err := unix.GetsockoptInt(a.read, unix.SOL_SOCKET, unix.SO_ACCEPTCONN)
	switch {
	case errors.Is(err, unix.ENOPROTOOPT):
		// macOS cannot read this option. An inherited socket is either connected or listening, so ask for its peer.
		_, err := unix.Getpeername(a.read)
		return errors.Is(err, unix.ENOTCONN), nil
	case errors.Is(err, unix.ENOTSOCK):
		return false, &addressError{a.String(), fmt.Sprintf(
			"descriptor %d is not a socket; use FD:READ:WRITE for a pair of pipes or files", a.read)}
	case err != nil:
		return false, &addressError{a.String(), fmt.Sprintf("descriptor %d: %v", a.read, err)}
	}
	return v != 0, nil
}

// claimed is the set of inherited file descriptors that are already in use. It keeps an FD: address from being used
// twice.
var claimed struct {
	sync.Mutex
	numbers map[int]bool
}

// claimDescriptor takes ownership of the inherited file descriptor fd. It moves fd to a new close-on-exec descriptor,
// and points the old number at /dev/null. A file that is opened later then cannot reuse the old number and be mistaken
// for the connection.
//
// The move also avoids SIGPIPE, which a write to a broken connection raises on descriptors 1 and 2.
func claimDescriptor(fd int, a Address) (*os.File, error) {
	claimed.Lock()
	defer claimed.Unlock()
	if claimed.numbers[fd] {
		return nil, errAlreadyClaimed(fd, a)
	}
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return nil, &addressError{a.String(), fmt.Sprintf("descriptor %d: %v", fd, err)}
	}
	if err := unix.SetNonblock(own, true); err != nil { // read and write deadlines work only in non-blocking mode
		unix.Close(own)
		return nil, os.NewSyscallError("setnonblock", err)
	}
	if err := redirectToDevNull(fd); err != nil {
		unix.Close(own)
		return nil, err
	}
	if claimed.numbers == nil {
		claimed.numbers = make(map[int]bool)
	}
	claimed.numbers[fd] = true
	return os.NewFile(uintptr(own), a.String()), nil
}

// redirectToDevNull makes fd refer to /dev/null.
func redirectToDevNull(fd int) error {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	if err := unix.Dup2(int(null.Fd()), fd); err != nil {
		return os.NewSyscallError("dup2", err)
	}
	if fd > 2 {
		unix.CloseOnExec(fd)
	}
	return nil
}

func errAlreadyClaimed(fd int, a Address) error {
	return &addressError{a.String(), fmt.Sprintf(
		"descriptor %d is already in use; an inherited descriptor can be used only once", fd)}
}

// A pairConn is a net.Conn that reads from one file and writes to another, such as stdin and stdout. The two may be the
// same file.
type pairConn struct {
	r, w          *os.File
	local, remote net.Addr
}

func (c *pairConn) Read(p []byte) (int, error)  { return c.r.Read(p) }
func (c *pairConn) Write(p []byte) (int, error) { return c.w.Write(p) }
func (c *pairConn) LocalAddr() net.Addr         { return c.local }
func (c *pairConn) RemoteAddr() net.Addr        { return c.remote }

func (c *pairConn) Close() error {
	err := c.r.Close()
	if c.w != c.r {
		err = errors.Join(err, c.w.Close())
	}
	return err
}

// CloseWrite closes the write descriptor, so that the peer reads EOF. It is unsupported if reads and writes share one
// descriptor.
func (c *pairConn) CloseWrite() error {
	if c.w == c.r {
		return errors.ErrUnsupported
	}
	return c.w.Close()
}

func (c *pairConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *pairConn) SetReadDeadline(t time.Time) error {
	return ignoreNoDeadline(c.r.SetReadDeadline(t))
}

func (c *pairConn) SetWriteDeadline(t time.Time) error {
	return ignoreNoDeadline(c.w.SetWriteDeadline(t))
}

// ignoreNoDeadline returns err, or nil if err is os.ErrNoDeadline. Regular files do not support deadlines, and need
// none because they never block.
func ignoreNoDeadline(err error) error {
	if errors.Is(err, os.ErrNoDeadline) {
		return nil
	}
	return err
}

// A singleConnListener is a net.Listener that accepts exactly one connection, which was already open when the listener
// was created.
type singleConnListener struct {
	addr       net.Addr
	conn       chan net.Conn // holds the connection until it is accepted
	connClosed chan struct{} // closed when the single connection is closed
	closed     chan struct{}
	once       sync.Once
}

func newSingleConnListener(nc net.Conn) *singleConnListener {
	l := &singleConnListener{addr: nc.LocalAddr(), conn: make(chan net.Conn, 1)}
	l.connClosed, l.closed = make(chan struct{}), make(chan struct{})
	l.conn <- &notifyingConn{Conn: nc, connClosed: l.connClosed}
	return l
}

func (l *singleConnListener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	case nc := <-l.conn:
		return nc, nil
	case <-l.connClosed:
		return nil, io.EOF
	}
}

// Close closes the listener, and also its connection if that has not been accepted yet.
func (l *singleConnListener) Close() error {
	l.once.Do(func() {
		close(l.closed)
		select {
		case nc := <-l.conn:
			nc.Close()
		default:
		}
	})
	return nil
}

func (l *singleConnListener) Addr() net.Addr { return l.addr }

// A notifyingConn is a net.Conn whose Close method also closes the channel connClosed.
type notifyingConn struct {
	net.Conn
	connClosed chan struct{}
	once       sync.Once
}

func (c *notifyingConn) Close() error {
	defer c.once.Do(func() { close(c.connClosed) })
	return c.Conn.Close()
}

// NetConn returns the wrapped connection.
func (c *notifyingConn) NetConn() net.Conn { return c.Conn }

func (c *notifyingConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}
