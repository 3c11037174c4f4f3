package daemon

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// logWriteTimeout is how long a goroutine that logs waits for its line to be written.
	logWriteTimeout = 100 * time.Millisecond
	// maxBacklog is how many bytes of lines may wait for an output that is stuck.
	maxBacklog = 1 << 20
)

// A backlog writes lines to the log's output, in order. A goroutine that logs waits until its line is written, so that
// the line is not lost in a crash. It waits for logWriteTimeout only, and not at all once the output is stuck (a pipe whose
// reader has stopped): the log must not hold up requests. Further lines wait in the backlog, and are dropped when it is
// full.
type backlog struct {
	reportDropped func(lines uint64) // logs how many lines were dropped
	failedLines   uint64             // lines that the output has refused since it last took one; run's only

	mu           sync.Mutex
	lines        []logLine
	size         int
	droppedLines uint64
	drained      chan struct{} // closed when there are no more lines; nil when there are none
	stuck        bool
}

type logLine struct {
	to   io.Writer
	text []byte
}

// to returns a writer that takes whole lines and writes them to w.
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
		q.wait()
	}
}

// wait waits until all lines are written, for logWriteTimeout at most.
func (q *backlog) wait() {
	q.mu.Lock()
	written := q.drained
	q.mu.Unlock()
	if written == nil {
		return
	}
	late := time.NewTimer(logWriteTimeout)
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

// run writes until there are no more lines.
func (q *backlog) run() {
	for {
		q.mu.Lock()
		lines, missing := q.lines, q.droppedLines
		q.lines, q.size, q.droppedLines = nil, 0, 0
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

// write writes a line to its output. Lines that the output refuses, as on a full disk, are counted; the count is
// logged once the output takes a line again.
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
