package serve

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
)

const (
	readBuffer       = 4096     // bytes of memory that every connection has for what arrives
	busyBuffer       = 32 << 10 // what a connection keeps whose requests have filled that; see canKeepBusyBuffer
	maxShutdownReads = 16       // how many reads a stopping server makes for bytes that had arrived: a peer may go on sending
)

var readBuffers = sync.Pool{New: func() any { return new([readBuffer]byte) }}

// An inbox holds what has arrived and has not been taken: buf[from:to].
type inbox struct {
	small         *[readBuffer]byte // the memory of buf, unless a message needs more
	large         int               // the size of buf if a message needs more
	borrowed      int               // bytes of the Input pool that pay for buf; large is 0 then
	buf           []byte
	from, to      int
	arrival       time.Time     // when the last bytes were read
	unfinished    bool          // buf begins with a part of a message, for which there is a deadline
	starved       bool          // see Conn.Starved
	timeLeft      time.Duration // for the rest of that message, while the server reads
	shutdownReads int           // the number of such reads so far, up to maxShutdownReads
}

func (in *inbox) bytes() []byte { return in.buf[in.from:in.to] }

// read reads more.
func (in *inbox) read(c *Conn) error {
	if err := in.ensureSpace(c); err == errStarved {
		return nil
	} else if err != nil {
		return err
	}
	n, err := c.nc.Read(in.buf[in.to:])
	if errors.Is(err, os.ErrDeadlineExceeded) && c.s.stopping.Load() && in.shutdownReads < maxShutdownReads {
		if now, ok := c.nc.(nonBlockingReader); ok {
			in.shutdownReads++
			n, _ = now.ReadNow(in.buf[in.to:])
		}
	}
	if n > 0 {
		in.to += n
		c.s.counters.bytesIn.Add(uint64(n))
		in.arrival = time.Now()
		return nil // the next read finds the error again
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// readRest reads without waiting if the last read filled the buffer, and reports whether it got more bytes. It leaves a
// large message to read, which may wait for memory.
func (in *inbox) readRest(c *Conn) bool {
	now, ok := c.nc.(nonBlockingReader)
	if !ok || in.to < len(in.buf) || in.from == 0 && in.to >= budget.Allowance || in.ensureSpace(c) != nil {
		return false
	}
	n, _ := now.ReadNow(in.buf[in.to:]) // The next blocking read finds an error again.
	in.to += n
	c.s.counters.bytesIn.Add(uint64(n))
	return n > 0
}

type nonBlockingReader interface{ ReadNow([]byte) (int, error) }

// makeRoom makes room for more in buf.
func (in *inbox) ensureSpace(c *Conn) error {
	switch {
	case in.small != nil && in.to == readBuffer && c.s.canKeepBusyBuffer(busyBuffer):
		c.s.counters.unfinished.Add(busyBuffer)
		in.move(c, busyBuffer)
	case in.from == in.to:
		if in.small == nil && (in.large != busyBuffer || !c.s.canKeepBusyBuffer(0)) {
			in.release(c)
			in.small = readBuffers.Get().(*[readBuffer]byte)
			in.buf = in.small[:]
		}
		in.from, in.to = 0, 0
	case in.from > 0:
		in.to = copy(in.buf, in.bytes())
		in.from = 0
	case in.to == len(in.buf):
		return in.grow(c)
	}
	return nil
}

// grow doubles the memory for a message that does not fit. All connections together may use MaxHeld for such messages.
func (in *inbox) grow(c *Conn) error {
	s, size := c.s, min(2*len(in.buf), c.s.cfg.MaxMessage)
	if size <= len(in.buf) {
		return protocolError{errTooLong}
	}
	for { // reserve by compare-and-swap, since other connections grow concurrently
		before := s.counters.unfinished.Load()
		after := before + int64(size-in.large)
		if after > int64(s.cfg.MaxHeld) && size > s.fairShare(s.cfg.MaxHeld) {
			return in.awaitInput(c)
		}
		if s.counters.unfinished.CompareAndSwap(before, after) {
			in.move(c, size)
			return nil
		}
	}
}

// move puts what has not been taken into memory of another size. The caller has counted the difference in size.
func (in *inbox) move(c *Conn, size int) {
	grown := make([]byte, size)
	to := copy(grown, in.bytes())
	in.large = 0 // so that drop leaves the count alone
	in.release(c)
	in.buf, in.to, in.large = grown, to, size
}

// canKeepBusyBuffer tells whether connections may have so many bytes more than they need, to take many requests with one read.
// Most of MaxHeld stays for messages that don't fit.
func (s *Server) canKeepBusyBuffer(more int) bool {
	return s.cfg.MaxMessage >= busyBuffer && s.counters.unfinished.Load()+int64(more) <= int64(s.cfg.MaxHeld/16)
}

// drop gives back the memory, with what is in it.
func (in *inbox) release(c *Conn) {
	if in.small != nil {
		readBuffers.Put(in.small)
	}
	c.s.counters.unfinished.Add(-int64(in.large))
	if in.borrowed > 0 {
		c.s.budget.Input.Give(in.borrowed)
		in.borrowed = 0
	}
	in.small, in.buf, in.from, in.to, in.large = nil, nil, 0, 0, 0
}
