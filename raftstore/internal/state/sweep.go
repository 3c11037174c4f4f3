package state

import (
	"encoding/binary"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

const (
	// maxSweepDeletes is the maximum number of leftover items from emptied namespaces that one flush deletes.
	maxSweepDeletes = 1 << 14
	// maxSweepScanned is the maximum number of state file keys that one garbage collection step examines.
	maxSweepScanned = 1 << 17
)

// sweep scans part of the state file for items left over from emptied or replaced namespaces, and queues them for
// deletion by the next flush.
func (m *Machine) sweep() {
	if s := m.beginSweep(); s != nil {
		m.endSweep(s, m.damage.note(s.scan()))
	}
}

// A sweepPosition says how far the search for the items of emptied namespaces has got. Machine.mu guards it.
type sweepPosition struct {
	next     []byte // next is the key of the state file at which the search continues, or nil for the first key.
	restarts int    // restarts counts the calls of restart, so that a step in progress can tell that it is outdated.
}

// restart makes the search begin again, because the part already searched may now hold items to delete.
func (p *sweepPosition) restart() {
	p.next = nil
	p.restarts++
}

// A sweep is one step of the state file's incremental garbage collection, which deletes the items left over from
// emptied or replaced namespaces.
type sweep struct {
	db *bbolt.DB
	generations
	restarts int // restarts is sweepPosition.restarts at the start of this step.
	// The sweep scans the keys in the range [from, next). next is nil if the scan reached the end of the state file.
	from, next []byte
	garbage    [][keySize]byte
}

// beginSweep prepares one step of the state file's garbage collection. It copies the fields that the step needs, so
// that the step can run without m.mu. It returns nil if the file has no garbage.
func (m *Machine) beginSweep() *sweep {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if !m.c.hasGarbage {
		return nil
	}
	s := &sweep{db: m.db, generations: m.c.generations, restarts: m.sweeping.restarts, from: m.sweeping.next}
	// Copy the state of the restore in progress, because the restore may add databases during the scan.
	if s.staged != nil {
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
	// Discard the result of the garbage scan if the state file was replaced meanwhile. Do the same if the set of
	// generations in use has changed: the scan does not know a new generation, and would take its items for garbage.
	generationsChanged := m.sweeping.restarts != s.restarts || m.c.last != s.last
	if err != nil || m.db != s.db || generationsChanged {
		return
	}
	m.backlog.queueDelete(s.garbage...)
	m.backlog.dirty.any = m.backlog.dirty.any || len(s.garbage) > 0
	m.sweeping.next = s.next
	m.c.hasGarbage = s.next != nil
	if !m.c.hasGarbage {
		m.c.plaintextGarbage = 0
	}
}
