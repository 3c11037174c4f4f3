package raftlog

import "context"

// trimStepEntries is how many of the oldest entries a trim deletes in one step. Appends and a shutdown wait for at most
// one step, however long the log is.
const trimStepEntries = 4096

// A trimLimit holds the arguments of a running call of Log.LimitTrim.
type trimLimit struct {
	ctx  context.Context
	upTo uint64
}

// LimitTrim calls snapshot, which makes Raft delete the oldest entries. That deletion ends at the index upTo at the
// latest, and ends early once ctx is done. Calls must not overlap.
//
// Raft's own limit, TrailingLogs, counts from the end of the log. So each entry that is appended during the snapshot
// would cost one old entry, which a follower may still need.
func (l *Log) LimitTrim(ctx context.Context, upTo uint64, snapshot func() error) error {
	l.trimLimit.Store(&trimLimit{ctx, upTo})
	err := snapshot()
	if ctx.Err() == nil { // Otherwise snapshot may have returned before Raft has begun the deletion.
		l.trimLimit.Store(nil)
	}
	return err
}

// DeleteRange deletes the entries from first to last, inclusive, which must be the oldest or the newest entries. It
// first waits until they are on disk. LimitTrim can make it keep some of the oldest entries.
func (l *Log) DeleteRange(first, last uint64) error {
	limit := l.trimLimit.Load()
	end, err := l.LastIndex()
	if limit == nil || err != nil || last >= end {
		return l.deleteAtOnce(first, last)
	}
	last = min(last, limit.upTo)
	for first <= last && limit.ctx.Err() == nil {
		stepEnd := min(last, first+trimStepEntries-1)
		if err := l.deleteAtOnce(first, stepEnd); err != nil {
			return err
		}
		oldest, err := l.FirstIndex() // A received snapshot can leave a gap in the log.
		if err != nil {
			return err
		}
		first = max(stepEnd+1, oldest)
	}
	return nil
}

// deleteAtOnce is like DeleteRange, but ignores LimitTrim.
func (l *Log) deleteAtOnce(first, last uint64) error {
	if end, err := l.LastIndex(); err != nil || last >= end {
		l.VotersUnknown() // truncating the log may put an older configuration back in effect
	}
	if err := l.WaitDurable(last); err != nil {
		return err
	}
	l.dropFromCache(first, last)
	return l.disk.DeleteRange(first, last)
}
