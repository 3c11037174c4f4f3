package sealer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// How session data in the clear leave the files
//
// The bytes of sessions that are over stay in deleted log entries and free pages until their place is used again, which
// on a quiet node is never. Two things end that:
//
//   - Entries that are older than Config.LogAge are deleted, and the log's files written anew. So the log has nothing
//     of a session that was added more than twice that time ago. This is for all nodes, and costs an idle one nothing.
//   - When sealing was turned on and the last session in the clear is gone, the state file is compacted, and the log
//     keeps only what came after that. From then on no file of the node has session data in the clear. The node notes
//     that in node.json, and begins again if a session in the clear comes all the same.
//
// An interruption at any moment does no harm: what is not noted is done again.

const (
	// cleanPause is the time after an attempt that failed. It doubles each time, up to maxCleanPause.
	cleanPause    = 10 * time.Second
	maxCleanPause = 30 * time.Minute
	// replicationTimeout is how long the others have to get entries that are about to be deleted. A member that is down is
	// sent the state when it comes back.
	replicationTimeout = 30 * time.Second
)

// cleaner removes session data in the clear from this node's files.
type cleaner struct {
	*Sealer
	*replica.Replica

	mark  logMark       // entries up to it are deleted when it is old enough
	plain uint64        // operations with data in the clear that there had been when the log was cleaned last
	clean bool          // the log was cleaned since the node was opened
	next  time.Time     // of the next attempt
	pause time.Duration // after it
}

// A logMark is how far the log was at some time.
type logMark struct {
	index uint64
	plain uint64 // operations with data in the clear
	when  time.Time
}

func newCleaner(s *Sealer, n *replica.Replica) *cleaner {
	return &cleaner{Sealer: s, Replica: n, pause: cleanPause,
		mark: logMark{index: n.Raft.LastIndex(), when: time.Now()}}
}

func (c *cleaner) run() {
	for now := range wait.Ticks(c.Context, c.Tick) {
		if len(c.Raft.Members()) == 0 || now.Before(c.next) {
			continue
		}
		var err error
		if c.Dir.Identity().SealedSince != nil {
			err = c.checkStillSealed()
		} else if c.plaintextGone() {
			err = c.cleanAll()
		} else {
			err = c.cleanLog()
		}
		if err == nil {
			c.pause = cleanPause
			continue
		}
		c.next = time.Now().Add(c.pause)
		if c.Context.Err() == nil {
			c.Logger.Info("session data in the clear were not removed from this node's files yet", "reason", err,
				"again_in", c.pause)
		}
		c.pause = min(2*c.pause, maxCleanPause)
	}
}

// checkStillSealed takes note of sessions in the clear that have come after there were none.
func (c *cleaner) checkStillSealed() error {
	if c.State.Plain() == 0 && c.State.PlainOps() == c.plain {
		return nil
	}
	c.Logger.Warn("a session in the clear was added, by a member that does not seal")
	return c.noteSealed(nil)
}

// plaintextGone tells whether no session in the clear is left, and none is to be expected.
func (c *cleaner) plaintextGone() bool {
	d := c.decided.Load()
	return d != nil && d.seals && !d.keyless && c.State.Plain() == 0
}

// cleanAll removes all session data in the clear from the files.
func (c *cleaner) cleanAll() error {
	plain := c.State.PlainOps()
	if err := c.State.Flush(); err != nil { // the last sessions in the clear may still be in the file
		return err
	}
	if _, _, err := c.State.Compact(c.Context); err != nil {
		return err
	}
	if err := c.cleanLogTo(c.Raft.LastIndex()); err != nil {
		return err
	}
	if c.plain = c.State.PlainOps(); c.plain != plain || c.State.Plain() > 0 {
		return errors.New("another session in the clear has come")
	}
	now := time.Now().UTC().Truncate(time.Second)
	if err := c.noteSealed(&now); err != nil {
		return err
	}
	c.Logger.Info("this node's files have no session data in the clear any more")
	return nil
}

// cleanLog removes from the log what is older than LogAge.
func (c *cleaner) cleanLog() error {
	if time.Since(c.mark.when) < c.LogAge {
		return nil
	}
	plain := c.State.PlainOps() // first: all of these are up to the index
	now := logMark{c.Raft.LastIndex(), plain, time.Now()}
	if !c.clean || c.mark.plain != c.plain { // something has come
		err := c.cleanLogTo(c.mark.index)
		if err != nil && !errors.Is(err, raftlog.ErrTooLong) { // then the place of what was deleted is soon used again
			return err
		}
		c.clean, c.plain = true, c.mark.plain
	}
	c.mark = now
	return nil
}

// cleanLogTo removes the log's entries up to an index from its files.
func (c *cleaner) cleanLogTo(index uint64) error {
	if err := c.trimTo(index); err != nil {
		return err
	}
	rest, err := c.Log.Renew()
	if err != nil {
		return fmt.Errorf("renew the log: %w", err)
	}
	if rest == 0 {
		return nil
	}
	return c.trimTo(rest)
}

func (c *cleaner) trimTo(index uint64) error {
	if err := c.advancePast(index); err != nil {
		return err
	}
	if err := c.Raft.TrimTo(c.Context, index); err != nil {
		return fmt.Errorf("trim the log: %w", err)
	}
	return nil
}

// advancePast has the log go on beyond an entry, which can't be deleted while it is the last. It waits until the members
// have that entry.
func (c *cleaner) advancePast(index uint64) error {
	ctx, cancel := context.WithTimeout(c.Context, replicationTimeout)
	defer cancel()
	if err := c.AppendNoop(ctx); err != nil {
		return err
	}
	for !c.allBeyond(ctx, index) && wait.Poll(ctx, nil) {
	}
	if applied, _ := c.State.Applied(); applied <= index {
		return errors.New("this node has not caught up")
	}
	return c.Context.Err()
}

func (c *cleaner) allBeyond(ctx context.Context, index uint64) bool {
	if applied, _ := c.State.Applied(); applied <= index {
		return false
	}
	return !slices.ContainsFunc(c.Others.All(ctx, c.Replica), func(m probe.Result) bool {
		return m.Err != nil || m.Hello != nil && m.Hello.Applied <= index
	})
}

// noteSealed notes since when this node's files have no session data in the clear, nil if they have.
func (s *Sealer) noteSealed(since *time.Time) error {
	return s.Dir.Change(func(id *datadir.Identity) { id.SealedSince = since })
}

// Received takes note of a state file that another member has sent. It may have session data in the clear in its
// free pages, unless all members' files have none.
func (s *Sealer) Received() error {
	if d := s.decided.Load(); s.Dir.Identity().SealedSince == nil || d != nil && d.clean {
		return nil
	}
	return s.noteSealed(nil)
}
