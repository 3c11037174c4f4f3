package keyspace

import (
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire"
)

// This file keeps large results of reads out of the Raft log. The reply to a forwarded request is stored with the
// request's writes. So a GET and an EXPIRE in one pipeline, transaction or script would copy the value to every node,
// although the commit itself has no value. The leader declines such a request, and its sender executes it.
//
// A result that comes from the records that its command changes, such as a job that a worker takes, does not count as a
// read. Senders compete for such records, so those commands gain the most from running at the leader.

const (
	// maxStoredReadBytes is the size of the largest result of a read that may be stored with a commit.
	maxStoredReadBytes = 1 << 10
	// resultBytesPerWrite allows for the short reply to each write of a long transaction.
	resultBytesPerWrite = 32
)

// isLargeRead reports whether a command's result is much larger than its writes can explain. changedBytes is the result
// of Tx.changedBytes, and writes is the number of the command's writes.
func isLargeRead(resultBytes, changedBytes, writes int) bool {
	return resultBytes > maxStoredReadBytes+changedBytes+writes*resultBytesPerWrite
}

// changedBytes returns the total size of the old and new values of the records that the transaction has changed, up to
// forward.MaxResultBytes. A change of only the expiry does not count.
func (t *Tx) changedBytes() (size int) {
	for i := range t.undo {
		was := &t.undo[i]
		if was.published || was.flush {
			continue
		}
		if e := t.b.entry(was.name); !e.touched {
			size = min(size+dataSize(was.current)+dataSize(e.current), forward.MaxResultBytes)
		}
	}
	return size
}

// dataSize returns the size of the value of r, which may be nil. The value of a large collection is only the root of
// its pages, so such a collection counts as large enough for any result.
func dataSize(r *wire.Record) int {
	switch {
	case r == nil:
		return 0
	case r.Tree != 0:
		return forward.MaxResultBytes
	}
	return len(r.Value)
}
