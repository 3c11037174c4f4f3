package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// progress counts the server's responses for Server.ReportProgress. It wakes the reporting goroutine whenever the count
// reaches a multiple of the field named "every".
type progress struct {
	every uint64
	done  atomic.Uint64
	wake  chan struct{}
}

func (p *progress) step() {
	if p.done.Add(1)%p.every == 0 {
		select {
		case p.wake <- struct{}{}:
		default: // a wakeup is already pending
		}
	}
}

// ReportProgress periodically writes a line to w with the number of requests served and the number of sessions stored.
// It writes a line after every N requests, where N is the parameter named "every". If requests arrive more slowly than
// that, it writes one line per second. It writes nothing while the server is idle.
//
// It returns nil when ctx is done, or the error if a write to w fails. Only one call may be active per server.
func (s *Server) ReportProgress(ctx context.Context, w io.Writer, every uint64) error {
	if every == 0 {
		return errors.New("server: ReportProgress: the number of requests between two output lines must be at least 1")
	}
	p := &progress{every: every, wake: make(chan struct{}, 1)}
	if !s.progress.CompareAndSwap(nil, p) {
		return errors.New("server: another call of ReportProgress is already running on this server")
	}
	defer s.progress.Store(nil)

	counter := s.store.Counter
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var requests uint64
	var sessions int
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.wake:
			tick.Reset(time.Second)
		case <-tick.C:
		}
		stats := s.Stats()
		now := stats.Requests()
		if now == requests {
			continue
		}
		line := fmt.Sprintf("operations %d (+%d)", now, now-requests)
		if counter != nil {
			n := counter.Len()
			line += fmt.Sprintf(", sessions %d (%+d)", n, n-sessions)
			sessions = n
		}
		requests = now
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
}
