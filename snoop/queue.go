package snoop

import (
	"io"
	"sync"
	"time"
)

// A queue is a bounded buffer of lines for an output that may be slow. Producers never block: a line that does not fit
// is dropped, and a notice at that point in the output says how many lines are missing.
type queue struct {
	w      io.Writer
	limit  int                                   // limit is the buffer capacity in bytes.
	notice func(dst []byte, lines uint64) []byte // notice appends an output line that says how many lines were dropped.
	// failed is called once if writing to the output fails. All later lines are dropped.
	failed func(error)

	mu      sync.Mutex
	lines   []byte
	missing uint64 // missing counts the dropped lines that the output has not reported yet.
	total   uint64 // total counts all dropped lines.
	broken  bool
	closed  bool
	wake    chan struct{}
	done    chan struct{} // done is closed when the writer goroutine has exited.
}

func newQueue(w io.Writer, limit int, notice func([]byte, uint64) []byte, failed func(error)) *queue {
	q := &queue{w: w, limit: limit, notice: notice, failed: failed,
		wake: make(chan struct{}, 1), done: make(chan struct{})}
	go q.run()
	return q
}

// full reports whether the output queue has no space for another line. If so, it also counts one line as dropped, and
// the caller must discard that line.
func (q *queue) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.drop(1)
}

func (q *queue) put(line []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.drop(len(line)) {
		q.add(line)
	}
}

// force queues an output line that must not be dropped. It ignores the queue's size limit, so use it sparingly.
func (q *queue) force(line []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.missing > 0 {
		q.lines = q.notice(q.lines, q.missing)
		q.missing = 0
	}
	q.add(line)
}

// drop reports whether a line of n bytes must be dropped, and counts the line if so. The caller must hold q.mu.
//
// Once a line has been dropped, all later lines are dropped too until the notice about dropped lines has been written.
// The notice therefore appears exactly where the gap is. A line that exceeds the queue's limit is accepted if the queue
// is empty.
func (q *queue) drop(n int) bool {
	acceptsLines := !q.closed && !q.broken && q.missing == 0
	hasRoom := len(q.lines) == 0 || len(q.lines)+n <= q.limit
	if acceptsLines && hasRoom {
		return false
	}
	q.missing++
	q.total++
	return true
}

func (q *queue) add(line []byte) {
	q.lines = append(q.lines, line...)
	q.signal()
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// dropped returns the total number of lines dropped so far.
func (q *queue) dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.total
}

// run writes queued lines to the output until the queue is closed and empty.
func (q *queue) run() {
	defer close(q.done)
	var lines []byte
	for {
		<-q.wake
		q.mu.Lock()
		lines, q.lines = q.lines, lines[:0]
		if q.missing > 0 && !q.broken {
			lines = q.notice(lines, q.missing)
			q.missing = 0
		}
		closed := q.closed
		broken := q.broken
		q.mu.Unlock()
		if len(lines) > 0 && !broken {
			if _, err := q.w.Write(lines); err != nil {
				q.mu.Lock()
				q.broken = true
				q.mu.Unlock()
				q.failed(err)
			}
		}
		if closed {
			return
		}
	}
}

// close stops accepting lines and waits up to timeout for the queued lines to be written. If the output blocks forever,
// the writer goroutine leaks.
func (q *queue) close(timeout time.Duration) {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.signal()
	select {
	case <-q.done:
	case <-time.After(timeout):
	}
}
