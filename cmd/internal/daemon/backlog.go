package daemon

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// logWriteTimeout is the longest time that a call to the logger waits for its line to be written.
	logWriteTimeout = 100 * time.Millisecond
	// flushTimeout is the longest time that an exiting process waits for its last lines. They say why it has stopped,
	// so they must survive a busy machine or a slow reader. But a blocked output must not prevent the exit.
	flushTimeout = 2 * time.Second
	// maxBacklog is the maximum number of bytes of log lines to queue while the output is blocked.
	maxBacklog = 1 << 20
)

// A backlog is a bounded queue that keeps a blocked log output, such as a full pipe, from stalling requests.
//
//  1. A background goroutine writes the lines in order.
//  2. A logging goroutine waits until its line is written, so that a crash does not lose the line.
//  3. It waits for at most logWriteTimeout. After one timeout, logging stops waiting until the queue drains.
//  4. Lines that do not fit in maxBacklog bytes are dropped, and their number is logged later.
//  5. Before the process exits, flush gives the queued lines more time.
type backlog struct {
	reportDropped func(lines uint64) // logs the number of dropped lines
	// failedLines counts the log lines that could not be written since the last successful write. Only the run method
	// uses it.
	failedLines uint64

	mu           sync.Mutex
	lines        []logLine
	size         int
	droppedLines uint64
	drained      chan struct{} // closed when the queue becomes empty; nil while it is empty
	stuck        bool
}

type logLine struct {
	to   io.Writer
	text []byte
}

// to returns a writer that adds log lines to the queue q, one line per Write call. The queue later writes them to w.
func (q *backlog) to(w io.Writer) io.Writer { return backlogWriter{q, w} }

type backlogWriter struct {
	q *backlog
	w io.Writer
}

func (b backlogWriter) Write(line []byte) (int, error) {
	b.q.put(logLine{b.w, bytes.Clone(line)})
	return len(line), nil
}

func (q *backlog) put(line logLine) {
	q.mu.Lock()
	if q.size+len(line.text) > maxBacklog {
		q.droppedLines++
		q.mu.Unlock()
		return
	}
	q.lines = append(q.lines, line)
	q.size += len(line.text)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.run()
	}
	stuck := q.stuck
	q.mu.Unlock()
	if !stuck {
		q.wait(logWriteTimeout)
	}
}

// flush blocks until the queue is empty or flushTimeout has passed.
func (q *backlog) flush() { q.wait(flushTimeout) }

// wait blocks until the queue is empty or timeout has passed. On timeout it marks the output as stuck.
func (q *backlog) wait(timeout time.Duration) {
	q.mu.Lock()
	written := q.drained
	q.mu.Unlock()
	if written == nil {
		return
	}
	late := time.NewTimer(timeout)
	defer late.Stop()
	select {
	case <-written:
		return
	case <-late.C:
	}
	q.mu.Lock()
	q.stuck = q.drained == written
	q.mu.Unlock()
}

// run writes queued lines until the queue is empty.
func (q *backlog) run() {
	for {
		q.mu.Lock()
		lines, missing := q.lines, q.droppedLines
		q.lines = nil
		q.size = 0
		q.droppedLines = 0
		if len(lines) == 0 && missing == 0 {
			close(q.drained)
			q.drained, q.stuck = nil, false
			q.mu.Unlock()
			return
		}
		q.mu.Unlock()
		for _, line := range lines {
			q.write(line)
		}
		if missing > 0 {
			q.reportDropped(missing)
		}
	}
}

// write writes line to its output. It counts failed writes, for example on a full disk, and logs the count after the
// next successful write.
func (q *backlog) write(line logLine) {
	if _, err := line.to.Write(line.text); err != nil {
		q.failedLines++
		return
	}
	if q.failedLines > 0 && q.reportDropped != nil {
		q.reportDropped(q.failedLines)
		q.failedLines = 0
	}
}
