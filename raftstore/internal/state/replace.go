package state

import (
	"encoding/binary"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// Everything can be replaced at once, by nothing or by what a backup has. What a restore brings is staged in spaces of
// its own, where nobody sees it, until all has come: then they are the spaces.

// stagedTTL is how long the staged sessions of a restore that has stopped are kept, by the log's time.
const stagedTTL = uint64(2 * time.Minute / time.Millisecond)

// Occupied is the status of a Replace that would give something up and must not.
const Occupied wire.Status = 198

// staged are the sessions and records of a restore.
type staged struct {
	spaces
	id         string // of the restore
	count      uint64 // of items that came, those that had expired too
	lastActive uint64 // the last stamp with which some came
}

func (g *generations) stage(id string) *staged {
	s := &staged{id: id}
	s.spaces[Sessions] = g.begin(Sessions)
	s.spaces[Records] = g.begin(Records)
	return s
}

// applyStage takes sessions of a restore, or begins one; another that was under way is over then.
func (m *Machine) applyStage(op *entry.Op) wire.Status {
	if len(op.Data) == 0 {
		m.unstage()
		m.c.staged = m.c.stage(string(op.ID))
		m.c.staged.lastActive = m.c.stamp
		return wire.OK
	}
	s := m.c.staged
	if s == nil || s.id != string(op.ID) {
		return wire.NotOK
	}
	s.lastActive = m.c.stamp
	var r backup.Record
	for b := op.Data; len(b) > 0; s.count++ {
		var err error
		if b, err = r.Next(b); err != nil { // which NextOp has found out
			return wire.NotOK
		}
		at, latest := Sessions, m.c.stamp+uint64(wire.MaxTimeout/time.Millisecond)
		if r.State {
			at, latest = Database(r.DB), never
			m.syncVersionsToTime()
		}
		expiry := min(r.Expiry, latest) // no session lives longer than an ADD can ask for
		if expiry <= m.c.stamp {
			continue
		}
		in := m.c.space(&s.spaces, at)
		if in.index.find(r.ID) != 0 {
			return wire.MatchingSession
		}
		m.store(in, 0, item{record: r.State, sealed: r.Sealed, flags: r.Flags, kind: r.Type, id: r.ID, data: r.Data},
			expiry)
	}
	return wire.OK
}

// applyReplace has what a restore staged take the place of everything. If not all has come, that is given up.
func (m *Machine) applyReplace(op *entry.Op) entry.Result {
	count, discard := entry.ParseReplace(op.Data)
	s := m.c.staged
	switch {
	case s == nil || s.id != string(op.ID):
		return entry.Result{Status: wire.NotOK}
	case s.count != count:
		m.unstage()
		return entry.Result{Status: wire.NotOK}
	case !discard && m.c.live(m.c.stamp):
		return entry.Result{Status: Occupied}
	}
	m.c.staged = nil
	for at, in := range s.spaces {
		m.swapSpace(Space(at), in)
	}
	return entry.Result{Version: uint64(s.len())}
}

// clear deletes the items of a space, except the internal records that survive a flush. It returns how many of the
// clients' items it has deleted.
func (m *Machine) clear(at Space) (dropped int) {
	old, next := m.c.spaces[at], m.c.begin(at)
	m.copySurvivors(old, next)
	m.swapSpace(at, next)
	return old.index.len() - m.c.protectedIn(old).Records
}

// put has a space take the place of another, whose items are over. Both may be nil, for a database.
func (m *Machine) swapSpace(at Space, s *space) {
	old := m.c.spaces[at]
	m.c.spaces[at] = s
	m.keySetChanged(at)
	if old != nil {
		m.retireSpace(old)
	}
}

func (m *Machine) unstage() {
	if s := m.c.staged; s != nil {
		m.c.staged = nil
		for _, in := range s.spaces.all {
			m.retireSpace(in)
		}
	}
}

// expireStaged gives up the sessions of a restore that goes on no more.
func (m *Machine) expireStaged() {
	if s := m.c.staged; s != nil && m.c.stamp >= s.lastActive+stagedTTL {
		m.unstage()
	}
}

// bury gives up a space that is no longer in use. Its items in the file are deleted later.
func (m *Machine) retireSpace(s *space) {
	m.c.plaintextGarbage += s.sealedBy[0]
	adds := m.dirty.adds[:0]
	for _, a := range m.dirty.adds {
		if generationOf(a.seq) != s.generation {
			adds = append(adds, a)
		} else if s.index.at(a.r).seq == a.seq {
			n := len(dataOf(s.unflushed[a.r]))
			m.unflushedBytes -= n
			m.dirty.bytes -= n
		}
	}
	m.dirty.adds = adds
	m.cache.clear()
	m.c.retire(s.generation)
	m.sweepCursor = nil
	m.retiredGenerations++
}

const (
	maxSweepDeletes = 1 << 14 // items that one flush deletes because their generation is over
	maxSweepScanned = 1 << 17 // items that are looked at for that
)

// sweep finds items in the file whose generation is over, for the next flush to delete.
func (m *Machine) sweep() {
	if s := m.beginSweep(); s != nil {
		m.endSweep(s, s.scan())
	}
}

// A sweep is a look at a part of the file.
type sweep struct {
	db *bbolt.DB
	generations
	retiredGenerations int
	from, next         []byte // next is nil at the end of the file
	garbage            [][keySize]byte
}

// beginSweep returns nil when there is nothing to look for.
func (m *Machine) beginSweep() *sweep {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if !m.c.hasGarbage {
		return nil
	}
	s := &sweep{db: m.db, generations: m.c.generations, retiredGenerations: m.retiredGenerations, from: m.sweepCursor}
	if s.staged != nil { // whose databases begin while this looks
		now := *s.staged
		s.staged = &now
	}
	return s
}

func (s *sweep) scan() error {
	return boltfile.View(s.db, func(tx *bbolt.Tx) error {
		cur := tx.Bucket(sessionsBucket).Cursor()
		k, _ := cur.Seek(s.from)
		for looked := 0; k != nil && looked < maxSweepScanned && len(s.garbage) < maxSweepDeletes; looked++ {
			if s.find(generationOf(binary.BigEndian.Uint64(k[8:]))) == nil {
				s.garbage = append(s.garbage, [keySize]byte(k))
			}
			k, _ = cur.Next()
		}
		s.next = append(s.next, k...)
		return nil
	})
}

func (m *Machine) endSweep(s *sweep, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.progress.Broadcast()
	// What was found counts only for the same file and the same generations. Of one that has begun since, the file may
	// have items already.
	if err != nil || m.db != s.db || m.retiredGenerations != s.retiredGenerations || m.c.last != s.last {
		return
	}
	m.dirty.deletes = append(m.dirty.deletes, s.garbage...)
	m.dirty.any = m.dirty.any || len(s.garbage) > 0
	if m.sweepCursor, m.c.hasGarbage = s.next, s.next != nil; !m.c.hasGarbage {
		m.c.plaintextGarbage = 0
	}
}
