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
	// smallDisk is the part of a small disk that is its reserve.
	smallDisk = 4
	// setAside is the part of the reserve that each of the two large files gets in advance.
	setAside = 8
	// plenty times the reserve is enough to look at the disk only as often as the others are asked for the time. With
	// less, a node looks roomTicks times as often, and tightTicks times when the disk is nearly full.
	plenty                = 4
	roomTicks, tightTicks = 10, 50
)

// A diskWatch looks at a node's disk, and has the node refuse what there is no room for.
type diskWatch struct{ *Replica }

func (n diskWatch) run() {
	t := time.NewTimer(0)
	defer t.Stop()
	var low, refuses, slow bool
	var asked time.Time
	for {
		select {
		case <-n.Context.Done():
			return
		case <-t.C:
		}
		slow = n.lookAtPace(slow)
		low = n.lookAtRoom(low)
		full := n.Health.Judge(n.ID, n.Raft.Members(), time.Now()) != ""
		n.Batcher.NoRoom(full)
		if why := n.Health.Refusing(time.Now()); n.Leads() && (why != "") != refuses {
			if refuses = why != ""; refuses {
				n.logger.Error("new sessions are refused until there is room on the disk", "reason", why)
			} else {
				n.logger.Info("there is room on the disks: new sessions are stored again")
			}
		}
		t.Reset(n.settings.Timing.Clock)
		if free, reserve := n.Health.Space(); free < plenty*reserve {
			t.Reset(n.settings.Timing.Clock / roomTicks)
		}
		if n.Health.Tight() || full && n.Leads() {
			t.Reset(n.settings.Timing.Clock / tightTicks)
			if n.Leads() && time.Since(asked) > n.settings.Timing.Clock/roomTicks {
				asked = time.Now()
				n.clocks.ask() // the others' disks may be as full
			}
		}
	}
}

// lookAtPace logs that the disk has become slow, or is not any more.
func (n diskWatch) lookAtPace(was bool) (slow bool) {
	took := n.Log.WriteTime()
	slow = n.Health.Timed(took, n.settings.SlowDisk, time.Now())
	switch {
	case slow && !was:
		n.logger.Warn("the disk is slow", "write", took.Round(time.Millisecond), "limit", n.settings.SlowDisk)
	case was && !slow:
		n.logger.Info("the disk is quick again", "write", took.Round(time.Millisecond))
	}
	return slow
}

// lookAtRoom measures the room on this node's disk, and has its files set some of that aside. It logs that the disk has
// become nearly full, or is not any more.
func (n diskWatch) lookAtRoom(was bool) (low bool) {
	if n.settings.DiskReserve < 0 {
		return false
	}
	free, all, err := n.space()
	if err != nil {
		n.logger.Debug("the room on the disk is not known", "error", err)
		return was
	}
	byDefault := min(defaultReserve, all/smallDisk)
	reserve := cmp.Or(n.settings.DiskReserve, byDefault)
	usable := reserve
	if reserve > all { // preallocating a part of such a reserve would fill the disk
		usable = byDefault
	}
	log, why := n.Log.Preallocate(usable / setAside)
	state, stateWhy := n.State.Preallocate(usable / setAside)
	if after, _, err := n.space(); err == nil {
		free = after
	}
	if why = errors.Join(why, stateWhy); fsutil.Full(why) && free >= usable/setAside {
		free = 0 // the file system has the room, so a quota is used up
	}
	n.measureDrainRoom(min(usable, defaultReserve), free, log, state)
	n.Health.Measure(free, reserve, log, state, time.Now())
	low = n.Health.Trouble(false, time.Now()) != ""
	switch {
	case low && !was:
		about := []any{"data", n.settings.Dir, "free", bytesize.Format(free), "reserve", bytesize.Format(reserve)}
		if fsutil.Full(why) {
			about = append(about, "error", why)
		}
		n.logger.Warn("the disk is nearly full", about...)
	case was && !low:
		n.logger.Info("there is room on the disk again", "data", n.settings.Dir, "free", bytesize.Format(free))
	}
	return low
}

// measureDrainRoom records how much room admission control may use on this node. log and state are the results of
// SetAside, which include free pages.
func (n diskWatch) measureDrainRoom(reserve, free, log, state int64) {
	n.admission.reserve.Store(reserve)
	n.logRoom.Store(free + log)
	state = min(state, boltfile.Preallocated(filepath.Join(n.settings.Dir, datadir.StateFile)))
	kept := reserve / deletionShare
	switch kind := n.settings.RaftLog; {
	case kind == raftlog.Bolt:
		log = min(log, boltfile.Preallocated(filepath.Join(n.settings.Dir, kind.File())))
	case log == 0: // there is no spare segment, and the next segment is allocated at once
		log = -walfile.SegmentSize
	default: // deletions have the spare segment, but an entry has to fit into the current segment
		log = kept + walfile.MaxOverrun
	}
	n.Health.SetDrainRoom(drainRoom(free, log, state) - kept)
}

// space returns the free and the total bytes of the data directory's file system.
func (n diskWatch) space() (free, all int64, err error) {
	if space := n.settings.Hooks.Space; space != nil {
		free, all = space()
		return free, all, nil
	}
	return fsutil.Space(n.settings.Dir)
}

// keepsLog returns how many bytes of the Raft log to keep while the disk is nearly full, and otherwise 0. The log grows
// to twice that size before it is trimmed, so the result shrinks with the room that the log has left.
func (n diskWatch) keepsLog() int64 {
	if !n.Health.Tight() {
		return 0
	}
	_, reserve := n.Health.Space()
	return min(n.settings.LogBytes, reserve/4, max(n.logRoom.Load()/4, n.admission.reserve.Load()/deletionShare, 1))
}

// refusing is told that the disk does not take the state file now, and when it does again.
func (n diskWatch) refusing(err error) {
	switch {
	case err == nil:
		n.logger.Info("the state file is written again")
	case fsutil.Full(err):
		n.logger.Error("the disk is full: what changes is in the log, and goes to the state file when there is room",
			"error", err)
	default:
		n.logger.Error("the disk takes nothing: what changes is in the log, and goes to the state file when it can",
			"error", err)
	}
}
