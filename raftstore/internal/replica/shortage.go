package replica

import (
	"time"

	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// This file decides when the leader commits a shortage entry, which evicts TLS sessions and the keys of limited
// databases because memory or disk space is short. Package state chooses the victims.

const (
	// A shortage entry costs a commit of its own. So the use must first exceed its goal by a hundredth, or by these
	// amounts if they are smaller.
	maxMemoryStep, maxDiskStep = 1024 * keymemory.PerKey, 4 << 20
	// exhaustedPause is the pause between shortage entries that each evict all that may be evicted, or nothing.
	exhaustedPause = 100 * time.Millisecond
	// bytesPerShortageEntry is the size of the operations for which one shortage entry is sure to make room.
	bytesPerShortageEntry = 64 << 10
)

// exceeds reports whether used is so far above goal that a shortage entry is due. A goal of 0 means none.
func exceeds(used, goal, maxStep int64) bool { return goal != 0 && used > goal+min(goal/100, maxStep) }

// A planner reports whether a resource is short, and plans the next entry if so.
type planner func() (_ state.Shortage, isShort bool)

// memoryGoal returns the footprint to which eviction reduces the store, or 0.
func (k *memoryAdmission) memoryGoal() int64 {
	return keymemory.Share(k.capacity().Bytes, keymemory.TightPercent)
}

func (k *memoryAdmission) isShortOfMemory() bool {
	goal := k.memoryGoal()
	return goal != 0 && exceeds(k.r.State.Footprint(), goal, maxMemoryStep)
}

func (k *memoryAdmission) memoryShortage() (_ state.Shortage, isShort bool) {
	if !k.isShortOfMemory() {
		return state.Shortage{}, false
	}
	return k.r.State.ShortageOfMemory(k.memoryGoal(), k.r.settings.hasLimit()), true
}

// isShortOfDisk is false under a limit of the operator's, because every entry then has the disk limit.
func (k *memoryAdmission) isShortOfDisk() bool {
	goal := k.r.diskLimit.Load()
	return goal != 0 && !k.r.settings.hasLimit() && exceeds(int64(k.r.State.Bytes()), goal, maxDiskStep)
}

func (k *memoryAdmission) diskShortage() (_ state.Shortage, isShort bool) {
	goal := k.r.diskLimit.Load()
	if goal == 0 || !k.isShortOfDisk() {
		return state.Shortage{}, false
	}
	return k.r.State.ShortageOfDisk(goal), true
}

// relieveShortages lets the batcher evict even if no client writes.
func (w diskWatch) relieveShortages() {
	if w.Leads() && (w.memory.isShortOfMemory() || w.memory.isShortOfDisk()) {
		w.Batcher.MakeRoom()
	}
}

// An evictor commits the shortage entries for one resource.
type evictor struct {
	isExhausted bool      // whether the resource is short, and too little may be evicted
	exhaustedAt time.Time // when an entry last evicted all that it could

	last   state.Shortage // the latest entry
	lastAt time.Time      // when that entry was committed
}

// isFutile reports whether s repeats an entry that has just been committed. That entry has then evicted none of the
// records that it named. Without a pause, the leader would commit it endlessly, even when the disks are tight.
func (e *evictor) isFutile(s state.Shortage) bool {
	return s.NamesSameVictims(e.last) && time.Since(e.lastAt) < exhaustedPause
}

// relieve commits the entries that plan returns, and reports whether more may be due. It commits enough entries to
// keep pace with written bytes of operations. A larger surplus takes several calls, so that clients get their turns.
func (e *evictor) relieve(plan planner, written int, evict func(entry.Header, []entry.Op) error) (more bool) {
	for range 1 + written/bytesPerShortageEntry {
		s, isShort := plan()
		e.isExhausted = isShort && !s.Suffices
		isPaused := e.isExhausted && time.Since(e.exhaustedAt) < exhaustedPause
		if s.Ops == nil || isPaused || e.isFutile(s) {
			return false
		}
		if evict(s.Limits, s.Ops) != nil {
			return false // This node has lost its leadership, or proxies hold all victims.
		}
		e.last, e.lastAt = s, time.Now()
		if e.isExhausted {
			e.exhaustedAt = time.Now()
			return false
		}
	}
	return true
}
