package raftnode

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	trimTick   = time.Second
	logEntries = 1 << 16 // the most entries between snapshots, and the most that must be kept, however small they are
	// tightTrimFactor is how many times as often the log's size is checked while the disk is nearly full.
	tightTrimFactor = 10
)

// trim takes a snapshot each time that the log has grown by LogBytes. A snapshot costs a flush and a small file, and
// bounds how much of the log a restart must read. With each snapshot Raft trims the front of the log.
func (n *Node) trim(newest uint64) {
	t := time.NewTicker(n.opts.Timing.Trim)
	defer t.Stop()
	log := newTail(newest)
	spared := int64(-1) // where the log ended when it was trimmed for a disk that is nearly full; -1: it was not
	tight := false
	for {
		var asked trimRequest
		select {
		case <-n.ctx.Done():
			return
		case <-t.C:
		case asked = <-n.trimAsked:
		}
		last, grown := n.raft.LastIndex(), n.logs.Grown()
		less := int64(0)
		if n.opts.KeepLess != nil {
			less = n.opts.KeepLess()
		}
		if (less > 0) != tight {
			if tight = less > 0; tight {
				t.Reset(n.opts.Timing.Trim / tightTrimFactor)
			} else {
				t.Reset(n.opts.Timing.Trim)
			}
		}
		spare := less > 0 && last > log.newest() && (spared < 0 || grown-spared >= less)
		if asked.done == nil && !spare && !log.due(last, grown, n.opts.LogBytes) {
			continue
		}
		_, size := n.opts.Machine.Flushed()
		keep := max(n.opts.LogBytes, size)
		if less > 0 {
			keep = less
		}
		behind := log.keep(last, grown, keep)
		switch {
		case asked.upTo > 0:
			behind = min(asked.upTo, last)
		case asked.done != nil, spare:
			behind = n.logs.Behind(last, keep)
		}
		err := n.Snapshot(last - behind)
		if spared = -1; less > 0 {
			spared = grown
		}
		if err == nil {
			log.note(last, grown)
		}
		if asked.done != nil {
			asked.done <- err
		} else if err != nil {
			n.log.Warn("trimming the log failed", "error", err)
		}
	}
}

// A trimRequest asks for a snapshot, after which the log has no entries up to upTo, or what is kept of it if that is 0.
type trimRequest struct {
	upTo uint64
	done chan<- error
}

// TrimTo takes a snapshot and deletes the log's entries up to an index, but for the last entry of the log. The error is
// ErrNotTrimmed when entries are left, since nothing was applied yet, or not so far.
func (n *Node) TrimTo(ctx context.Context, index uint64) error {
	if err := n.askTrim(ctx, index); err != nil {
		return err
	}
	first, err := n.logs.FirstIndex()
	if err == nil && first <= index {
		err = ErrNotTrimmed
	}
	return err
}

// ErrNotTrimmed is returned by TrimTo: another time will do.
var ErrNotTrimmed = errors.New("not all entries could be deleted yet")

// TrimNow takes a snapshot and trims the log. It reads the log to find out exactly how many entries to keep, where trim
// estimates. TrimNow returns when ctx ends, even if Raft waits for a hung disk.
func (n *Node) TrimNow(ctx context.Context) error { return n.askTrim(ctx, 0) }

func (n *Node) askTrim(ctx context.Context, upTo uint64) error {
	done := make(chan error, 1)
	select {
	case n.trimAsked <- trimRequest{upTo, done}:
	case <-n.ctx.Done():
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A tail knows the size of the log behind some of its entries, the oldest first.
type tail []mark

// A mark is the number of bytes that had been written to the log when it ended with an entry.
type mark struct {
	index uint64
	grown int64
}

func newTail(newest uint64) *tail { return &tail{{index: newest}} }

// newest is the entry with which the newest snapshot ends.
func (t tail) newest() uint64 { return t[len(t)-1].index }

// due tells whether it is time for a snapshot.
func (t tail) due(last uint64, grown, step int64) bool {
	latest := t[len(t)-1]
	return last > latest.index && (grown-latest.grown >= step || last-latest.index >= logEntries)
}

// keep returns the index of the entry behind which the log must be kept, so that at least so many bytes are kept. It
// returns 0 when the marks don't reach back far enough: the size of the log before the oldest mark is unknown.
func (t *tail) keep(last uint64, grown, bytes int64) uint64 {
	enough := func(m mark) bool { return grown-m.grown >= bytes || last-m.index >= logEntries }
	i := 0
	for i+1 < len(*t) && enough((*t)[i+1]) {
		i++
	}
	*t = slices.Delete(*t, 0, i)
	if !enough((*t)[0]) {
		return 0
	}
	return (*t)[0].index
}

// note remembers where the log ended.
func (t *tail) note(last uint64, grown int64) { *t = append(*t, mark{last, grown}) }
