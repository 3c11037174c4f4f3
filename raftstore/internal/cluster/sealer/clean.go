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
	// cleanPause is the time after an attempt that failed. It doubles each time, up to cleanPauseMost.
	cleanPause     = 10 * time.Second
	cleanPauseMost = 30 * time.Minute
	// cleanPatience is how long the others have to get entries that are about to be deleted. A member that is down is
	// sent the state when it comes back.
	cleanPatience = 30 * time.Second
)

// cleaner removes session data in the clear from this node's files.
type cleaner struct {
	*Sealing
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

func newCleaner(s *Sealing, n *replica.Replica) *cleaner {
	return &cleaner{Sealing: s, Replica: n, pause: cleanPause,
		mark: logMark{index: n.Raft.LastIndex(), when: time.Now()}}
}

func (s *cleaner) run() {
	for now := range wait.Ticks(s.Context, s.Tick) {
		if len(s.Raft.Members()) == 0 || now.Before(s.next) {
			continue
		}
		var err error
		if s.Dir.Identity().SealedSince != nil {
			err = s.staysSealed()
		} else if s.plainIsOver() {
			err = s.cleanAll()
		} else {
			err = s.cleanLog()
		}
		if err == nil {
			s.pause = cleanPause
			continue
		}
		s.next = time.Now().Add(s.pause)
		if s.Context.Err() == nil {
			s.Logger.Info("session data in the clear were not removed from this node's files yet", "reason", err,
				"again_in", s.pause)
		}
		s.pause = min(2*s.pause, cleanPauseMost)
	}
}

// staysSealed takes note of sessions in the clear that have come after there were none.
func (s *cleaner) staysSealed() error {
	if s.State.Plain() == 0 && s.State.PlainOps() == s.plain {
		return nil
	}
	s.Logger.Warn("a session in the clear was added, by a member that does not seal")
	return s.noteSealed(nil)
}

// plainIsOver tells whether no session in the clear is left, and none is to be expected.
func (s *cleaner) plainIsOver() bool {
	d := s.decided.Load()
	return d != nil && d.seals && !d.keyless && s.State.Plain() == 0
}

// cleanAll removes all session data in the clear from the files.
func (s *cleaner) cleanAll() error {
	plain := s.State.PlainOps()
	if err := s.State.Flush(); err != nil { // the last sessions in the clear may still be in the file
		return err
	}
	if _, _, err := s.State.Compact(s.Context); err != nil {
		return err
	}
	if err := s.cleanLogTo(s.Raft.LastIndex()); err != nil {
		return err
	}
	if s.plain = s.State.PlainOps(); s.plain != plain || s.State.Plain() > 0 {
		return errors.New("another session in the clear has come")
	}
	now := time.Now().UTC().Truncate(time.Second)
	if err := s.noteSealed(&now); err != nil {
		return err
	}
	s.Logger.Info("this node's files have no session data in the clear any more")
	return nil
}

// cleanLog removes from the log what is older than LogAge.
func (s *cleaner) cleanLog() error {
	if time.Since(s.mark.when) < s.LogAge {
		return nil
	}
	plain := s.State.PlainOps() // first: all of these are up to the index
	now := logMark{s.Raft.LastIndex(), plain, time.Now()}
	if !s.clean || s.mark.plain != s.plain { // something has come
		err := s.cleanLogTo(s.mark.index)
		if err != nil && !errors.Is(err, raftlog.ErrTooLong) { // then the place of what was deleted is soon used again
			return err
		}
		s.clean, s.plain = true, s.mark.plain
	}
	s.mark = now
	return nil
}

// cleanLogTo removes the log's entries up to an index from its files.
func (s *cleaner) cleanLogTo(index uint64) error {
	if err := s.trimTo(index); err != nil {
		return err
	}
	rest, err := s.Log.Renew()
	if err != nil {
		return fmt.Errorf("renew the log: %w", err)
	}
	if rest == 0 {
		return nil
	}
	return s.trimTo(rest)
}

func (s *cleaner) trimTo(index uint64) error {
	if err := s.goBeyond(index); err != nil {
		return err
	}
	if err := s.Raft.TrimTo(s.Context, index); err != nil {
		return fmt.Errorf("trim the log: %w", err)
	}
	return nil
}

// goBeyond has the log go on beyond an entry, which can't be deleted while it is the last. It waits until the members
// have that entry.
func (s *cleaner) goBeyond(index uint64) error {
	ctx, cancel := context.WithTimeout(s.Context, cleanPatience)
	defer cancel()
	if err := s.GoOn(ctx); err != nil {
		return err
	}
	for !s.allBeyond(ctx, index) && wait.News(ctx, nil) {
	}
	if applied, _ := s.State.Applied(); applied <= index {
		return errors.New("this node has not caught up")
	}
	return s.Context.Err()
}

func (s *cleaner) allBeyond(ctx context.Context, index uint64) bool {
	if applied, _ := s.State.Applied(); applied <= index {
		return false
	}
	return !slices.ContainsFunc(s.Others.All(ctx, s.Replica), func(m probe.Answer) bool {
		return m.Err != nil || m.Hello != nil && m.Hello.Applied <= index
	})
}

// noteSealed notes since when this node's files have no session data in the clear, nil if they have.
func (s *Sealing) noteSealed(since *time.Time) error {
	return s.Dir.Change(func(id *datadir.Identity) { id.SealedSince = since })
}

// Received takes note of a state file that another member has sent. It may have session data in the clear in its
// free pages, unless all members' files have none.
func (s *Sealing) Received() error {
	if d := s.decided.Load(); s.Dir.Identity().SealedSince == nil || d != nil && d.clean {
		return nil
	}
	return s.noteSealed(nil)
}
