package replica

import (
	"cmp"
	"errors"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

// How a cluster deals with disks that fill up
//
// Equal nodes fill their disks together, and a full disk ends a node. So each node keeps a reserve free
// (Config.DiskReserve). When the leader has less, or too few voters have as much, the leader refuses writes that grow
// the data (admission.go). Deletions, expiry and shrinking writes need room too: they use the reserve. Another program
// may fill the disk to the last byte; for that case a part of the reserve is preallocated in the node's files
// (setAside).
//
// Nodes tell each other how their disks are when they ask for the time. Package health judges what they say.

const (
	// defaultReserve has room for what is under way, and for what arrives until the leader has heard of a full disk.
	defaultReserve = 256 << 20
	// smallDiskDivisor is the part of a small disk that is its reserve.
	smallDiskDivisor = 4
	// setAside is the part of the reserve that each of the two large files gets in advance.
	preallocDivisor = 8
	// plenty times the reserve is enough to look at the disk only as often as the others are asked for the time. With
	// less, a node looks lowSpaceSpeedup times as often, and nearlyFullSpeedup times when the disk is nearly full.
	ampleSpaceFactor                   = 4
	lowSpaceSpeedup, nearlyFullSpeedup = 10, 50
)

// A diskWatch looks at a node's disk, and has the node refuse what there is no room for.
type diskWatch struct{ *Replica }

func (w diskWatch) run() {
	t := time.NewTimer(0)
	defer t.Stop()
	var low, refuses, slow bool
	var asked time.Time
	for {
		select {
		case <-w.Context.Done():
			return
		case <-t.C:
		}
		slow = w.checkLatency(slow)
		low = w.checkFreeSpace(low)
		full := w.Health.CheckWritable(w.ID, w.Raft.Members(), time.Now()) != ""
		w.Batcher.SetDiskFull(full)
		if why := w.Health.RefusalReason(time.Now()); w.Leads() && (why != "") != refuses {
			if refuses = why != ""; refuses {
				w.logger.Error("new sessions are refused until there is room on the disk", "reason", why)
			} else {
				w.logger.Info("there is room on the disks: new sessions are stored again")
			}
		}
		t.Reset(w.settings.Timing.Clock)
		if free, reserve := w.Health.Space(); free < ampleSpaceFactor*reserve {
			t.Reset(w.settings.Timing.Clock / lowSpaceSpeedup)
		}
		if w.Health.LowOnSpace() || full && w.Leads() {
			t.Reset(w.settings.Timing.Clock / nearlyFullSpeedup)
			if w.Leads() && time.Since(asked) > w.settings.Timing.Clock/lowSpaceSpeedup {
				asked = time.Now()
				w.clocks.requestPoll() // the others' disks may be as full
			}
		}
	}
}

// checkLatency logs that the disk has become slow, or is not any more.
func (w diskWatch) checkLatency(was bool) (slow bool) {
	took := w.Log.WriteTime()
	slow = w.Health.RecordWriteLatency(took, w.settings.SlowDisk, time.Now())
	switch {
	case slow && !was:
		w.logger.Warn("the disk is slow", "write", took.Round(time.Millisecond), "limit", w.settings.SlowDisk)
	case was && !slow:
		w.logger.Info("the disk is quick again", "write", took.Round(time.Millisecond))
	}
	return slow
}

// checkFreeSpace measures the room on this node's disk, and has its files set some of that aside. It logs that the disk has
// become nearly full, or is not any more.
func (w diskWatch) checkFreeSpace(was bool) (low bool) {
	if w.settings.DiskReserve < 0 {
		return false
	}
	free, all, err := w.space()
	if err != nil {
		w.logger.Debug("the room on the disk is not known", "error", err)
		return was
	}
	byDefault := min(defaultReserve, all/smallDiskDivisor)
	reserve := cmp.Or(w.settings.DiskReserve, byDefault)
	usable := reserve
	if reserve > all { // preallocating a part of such a reserve would fill the disk
		usable = byDefault
	}
	log, why := w.Log.Preallocate(usable / preallocDivisor)
	state, stateWhy := w.State.Preallocate(usable / preallocDivisor)
	if after, _, err := w.space(); err == nil {
		free = after
	}
	if why = errors.Join(why, stateWhy); fsutil.IsDiskFull(why) && free >= usable/preallocDivisor {
		free = 0 // the file system has the room, so a quota is used up
	}
	w.measureDrainSpace(min(usable, defaultReserve), free, log, state)
	w.Health.RecordSpace(free, reserve, log, state, time.Now())
	low = w.Health.SpaceWarning(false, time.Now()) != ""
	switch {
	case low && !was:
		about := []any{"data", w.settings.Dir, "free", bytesize.Format(free), "reserve", bytesize.Format(reserve)}
		if fsutil.IsDiskFull(why) {
			about = append(about, "error", why)
		}
		w.logger.Warn("the disk is nearly full", about...)
	case was && !low:
		w.logger.Info("there is room on the disk again", "data", w.settings.Dir, "free", bytesize.Format(free))
	}
	return low
}

// measureDrainSpace records how much room admission control may use on this node. log and state are the results of
// SetAside, which include free pages.
func (w diskWatch) measureDrainSpace(reserve, free, log, state int64) {
	w.admission.reserve.Store(reserve)
	w.logSpace.Store(free + log)
	state = min(state, boltfile.Preallocated(filepath.Join(w.settings.Dir, datadir.StateFile)))
	kept := reserve / deletionDivisor
	switch kind := w.settings.RaftLog; {
	case kind == raftlog.Bolt:
		log = min(log, boltfile.Preallocated(filepath.Join(w.settings.Dir, kind.File())))
	case log == 0: // there is no spare segment, and the next segment is allocated at once
		log = -walfile.SegmentSize
	default: // deletions have the spare segment, but an entry has to fit into the current segment
		log = kept + walfile.MaxOverrun
	}
	w.Health.SetDrainSpace(drainSpace(free, log, state) - kept)
}

// space returns the free and the total bytes of the data directory's file system.
func (w diskWatch) space() (free, all int64, err error) {
	if space := w.settings.Hooks.Space; space != nil {
		free, all = space()
		return free, all, nil
	}
	return fsutil.Space(w.settings.Dir)
}

// logRetention returns how many bytes of the Raft log to keep while the disk is nearly full, and otherwise 0. The log grows
// to twice that size before it is trimmed, so the result shrinks with the room that the log has left.
func (w diskWatch) logRetention() int64 {
	if !w.Health.LowOnSpace() {
		return 0
	}
	_, reserve := w.Health.Space()
	return min(w.settings.LogBytes, reserve/4, max(w.logSpace.Load()/4, w.admission.reserve.Load()/deletionDivisor, 1))
}

// refusing is told that the disk does not take the state file now, and when it does again.
func (w diskWatch) logFlushError(err error) {
	switch {
	case err == nil:
		w.logger.Info("the state file is written again")
	case fsutil.IsDiskFull(err):
		w.logger.Error("the disk is full: what changes is in the log, and goes to the state file when there is room",
			"error", err)
	default:
		w.logger.Error("the disk takes nothing: what changes is in the log, and goes to the state file when it can",
			"error", err)
	}
}
