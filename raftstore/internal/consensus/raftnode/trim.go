package raftnode

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/tick"
)

const (
	trimTick = time.Second
	// logEntries is how many new log entries trigger a snapshot, however small they are. It also limits how many old
	// entries need to be kept after a snapshot.
	logEntries = 1 << 16
	// tightTrimFactor is the factor by which the log's size is checked more often while the disk is nearly full.
	tightTrimFactor = 10
)

// trim takes a snapshot whenever the log has grown by LogBytes, after which Raft deletes the oldest entries. A snapshot
// costs only a flush and a small file, and limits how much of the log a restart must read. newest is the index of the
// latest existing snapshot.
func (n *Node) trim(newest uint64) {
	log := newTail(newest)
	// The variable spared is the total number of bytes written to the log as of the most recent trim on a nearly full
	// disk. It is -1 before the first such trim.
	spared := int64(-1)
	period := n.opts.Timing.Trim
	for {
		var asked trimRequest
		select {
		case <-n.ctx.Done():
			return
		case <-tick.After(period):
		case asked = <-n.trimAsked:
		}
		last, grown := n.raft.LastIndex(), n.logs.Grown()
		less := int64(0)
		if n.opts.KeepLess != nil {
			less = n.opts.KeepLess()
		}
		if period = n.opts.Timing.Trim; less > 0 {
			period /= tightTrimFactor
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
			behind = n.logs.IndexKeepingBytes(last, keep)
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

// A trimRequest asks the trim goroutine to take a snapshot and delete the log entries up to the index upTo. If upTo is
// 0, the usual amount of log is kept.
type trimRequest struct {
	upTo uint64
	done chan<- error
}

// TrimTo takes a snapshot and deletes the log entries up to index, but never the last entry of the log. It returns
// ErrNotTrimmed if some of those entries remain because they have not been applied yet.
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

// ErrNotTrimmed is returned by TrimTo when some entries could not be deleted yet. A later retry may succeed.
var ErrNotTrimmed = errors.New("some old Raft log entries could not be deleted yet")

// TrimNow takes a snapshot and truncates the log immediately. Unlike the periodic trim, which estimates, it reads the
// log to determine exactly how many entries to keep. It returns when ctx is done, even if Raft is blocked on a hung
// disk.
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

// A tail is a list of past positions of the Raft log, oldest first. It is used to estimate how many bytes of log follow
// a given entry.
type tail []mark

// A mark records the total number of bytes that had been written to the log when index was its last entry.
type mark struct {
	index uint64
	grown int64
}

func newTail(newest uint64) *tail { return &tail{{index: newest}} }

// newest returns the log index of the most recent snapshot.
func (t tail) newest() uint64 { return t[len(t)-1].index }

// due reports whether it is time for a snapshot, because the Raft log has grown enough since the previous snapshot. The
// thresholds are step bytes and logEntries entries; reaching either is enough. The parameter last is the log's last
// index, and grown is the total number of bytes ever written to the log.
func (t tail) due(last uint64, grown, step int64) bool {
	latest := t[len(t)-1]
	return last > latest.index && (grown-latest.grown >= step || last-latest.index >= logEntries)
}

// keep returns the index up to which the Raft log can be deleted. The remaining log must hold at least the given number
// of bytes, or at least logEntries entries. The result is one of the past log positions recorded in t, or 0 if none of
// those positions leaves enough of the log.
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

// note records that a snapshot was taken. The parameter last is the log index of the snapshot, and grown is the total
// number of bytes written to the log until then.
func (t *tail) note(last uint64, grown int64) { *t = append(*t, mark{last, grown}) }
