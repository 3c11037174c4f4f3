package rawconn

import (
	"io"
	"sync"
	"time"
)

// writeSize is the maximum number of bytes that a Writer writes under one write deadline.
const writeSize = 1 << 16

// A Destination is the subset of net.Conn that a [Writer] needs for writing.
type Destination interface {
	io.Writer
	SetWriteDeadline(time.Time) error
}

// A Source supplies the bytes that a [Writer] writes. Its methods are called with the Writer's lock held.
type Source interface {
	// Take returns the next bytes to write, or nil if there are none. The bytes must not change until Wrote is called.
	Take() []byte
	// Wrote reports that n bytes of the slice most recently returned by Take have been written. err is the connection's
	// write error, if any. After an error, Take must return nil.
	Wrote(n int, err error)
}

// A Writer lets many goroutines write to one connection without a dedicated writer goroutine. The first goroutine that
// finds the connection idle does the writing, including the data that other goroutines add meanwhile. A Writer shares a
// lock with its owner. All methods must be called with that lock held, and they release it during I/O.
type Writer struct {
	nc Destination
	// nonBlocking is the connection if it supports non-blocking writes, and nil otherwise.
	nonBlocking interface{ WriteNow(b []byte) int }
	// timeout is how long writing one chunk of writeSize bytes may take.
	timeout time.Duration
	mu      sync.Locker
	src     Source

	busy    bool // busy is true while a goroutine is writing, or has reserved the right to write by calling Claim.
	out     []byte
	written int // written is how many bytes of the buffer w.out have been written so far.
}

// Init prepares w to write data from src to nc. timeout is the write timeout for each 64 KiB. mu is the lock that w
// shares with its owner.
func (w *Writer) Init(nc Destination, timeout time.Duration, mu sync.Locker, src Source) {
	w.nc = nc
	w.timeout = timeout
	w.mu = mu
	w.src = src
	w.nonBlocking, _ = nc.(interface{ WriteNow(b []byte) int })
}

// Busy reports whether a goroutine is writing, or has reserved the right to write by calling [Writer.Claim].
func (w *Writer) Busy() bool { return w.busy }

// Claim makes the caller the writing goroutine and returns true, unless another goroutine is already writing. After a
// successful Claim the caller must call Resume.
func (w *Writer) Claim() bool {
	claimed := !w.busy
	w.busy = true
	return claimed
}

// Flush writes all pending data, blocking if necessary. It returns immediately if another goroutine is already writing.
func (w *Writer) Flush() {
	if w.Claim() {
		w.Resume()
	}
}

// FlushNow writes as much pending data as the kernel accepts without blocking. It returns false if data remains. The
// caller must then arrange for Resume to be called on a goroutine that may block.
func (w *Writer) FlushNow() bool {
	if !w.Claim() {
		return true
	}
	for w.take() {
		w.mu.Unlock()
		w.writeNow()
		w.mu.Lock()
		if w.written < len(w.out) {
			return false
		}
		w.wrote(nil)
	}
	w.busy = false
	return true
}

// Resume writes all pending data, blocking if necessary. Call it after a successful Claim, or after FlushNow has
// returned false.
func (w *Writer) Resume() {
	for w.out != nil || w.take() {
		w.mu.Unlock()
		err := w.write()
		w.mu.Lock()
		w.wrote(err)
	}
	w.busy = false
}

// take fetches the next bytes to write from the Source into w.out, and reports whether there are any.
func (w *Writer) take() bool {
	w.out, w.written = w.src.Take(), 0
	return w.out != nil
}

// wrote tells the Writer's data source how many bytes of the buffer w.out were written, and passes on the write error
// err. It then clears w.out.
func (w *Writer) wrote(err error) {
	w.src.Wrote(w.written, err)
	w.out = nil
}

// writeNow writes as much of w.out as the kernel accepts without blocking.
func (w *Writer) writeNow() {
	if w.nonBlocking != nil {
		w.written += w.nonBlocking.WriteNow(w.out[w.written:])
	}
}

// write writes the rest of w.out. It tries a non-blocking write first, because setting a write deadline costs a timer.
func (w *Writer) write() error {
	w.writeNow()
	if w.written == len(w.out) {
		return nil
	}
	for w.written < len(w.out) {
		if err := w.nc.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil {
			return err
		}
		n, err := w.nc.Write(w.out[w.written:min(len(w.out), w.written+writeSize)])
		w.written += n
		if err != nil {
			return err
		}
	}
	if w.nonBlocking != nil {
		// Clear the deadline, because once it has expired it would make later non-blocking writes fail.
		_ = w.nc.SetWriteDeadline(time.Time{})
	}
	return nil
}
