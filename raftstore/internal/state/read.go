package state

import (
	"bytes"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// Data are an item's, which whoever has them may keep but not write to.
type Data struct {
	Bytes   []byte    // only from Get
	Size    int       // of Bytes
	Expiry  uint64    // ms since 1970
	Version uint64    // of a record
	Flags   uint32    // of a record
	Type    wire.Type // of a record
	Sealed  bool
	LeftOut bool // GetAll has left out Bytes
}

// Forever tells whether the item has no expiry.
func (d *Data) Forever() bool { return d.Expiry == never }

// Get returns an item with its data. It returns false when there is no such item, or it has expired by now or by the
// last stamp. On a failed or closed machine Get returns an error, since an entry may have been applied in part.
func (m *Machine) Get(in Space, id []byte, now uint64) (Data, bool, error) {
	var missing uint64
	for {
		f := m.locate(in, id, now)
		d := f.data()
		switch {
		case f.err != nil:
			return Data{}, false, f.err
		case f.seq == 0:
			return Data{}, false, nil
		case f.seq == missing:
			return Data{}, false, m.errMissing()
		}
		there, err := m.fetch(&f, &d)
		if there || err != nil {
			return d, there, err
		}
		missing = f.seq
	}
}

// fetch reads the bytes of an item that was found, from memory or the file. It returns false if they are not there: the
// item was removed meanwhile, or the file replaced, and with it the index. Then the caller looks again.
func (m *Machine) fetch(f *lookup, d *Data) (there bool, err error) {
	if f.value != nil {
		d.Bytes = dataOf(f.value)
		return true, nil
	}
	x, value, err := readItem(f.db, sessionKey(f.expiry, f.seq))
	if value != nil {
		m.cache.putIfUnchanged(f.seq, value, f.invalidations)
		d.Bytes, d.Sealed = x.data, x.sealed // which the index may have of the record as it was before a Reseal
		return true, nil
	}
	if errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
		f.seq = 0 // nothing is missing
		return false, nil
	}
	if err != nil {
		err = fmt.Errorf("read state file %s: %w", m.path, err)
	}
	return false, err
}

func (m *Machine) errMissing() error {
	return fmt.Errorf("state file %s: %w: a session is missing", m.path, boltfile.ErrDamaged)
}

// A finding is what the index says of an id at one moment.
type lookup struct {
	metadata             // seq is 0 when there is no item
	size          uint32 // of the data
	value         []byte // nil when it is only in the file
	invalidations uint64 // see cache.get
	db            *bbolt.DB
	err           error // of the machine
	virtual       bool  // the record is computed, and has no data
}

func (f *lookup) data() Data {
	return Data{Size: int(f.size), Sealed: f.ring > 0, Expiry: f.expiry, Flags: f.flags, Version: versionOf(f.seq),
		Type: f.kind}
}

func (m *Machine) locate(in Space, id []byte, now uint64) lookup {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.locateLocked(in, id, now)
}

func (m *Machine) locateLocked(in Space, id []byte, now uint64) lookup {
	f := lookup{db: m.db, err: m.err}
	s := m.c.spaces[in]
	if r := m.live(s, id, now); r != 0 {
		x := s.index.at(r)
		if f.metadata, f.size = x.metadata, x.size; f.place == onDisk {
			f.value, f.invalidations = m.cache.get(f.seq)
		} else {
			f.value = s.unflushed[r]
		}
	}
	return f
}

// live gives the item with that id, or 0 when there is none that expires after now.
func (m *Machine) live(s *space, id []byte, now uint64) ref {
	if s == nil {
		return 0
	}
	if r := s.index.find(id); r != 0 && !m.expired(s, r) && (s.index.at(r).expiry > now || mutant.ExpireByLogTimeOnly) {
		return r
	}
	return 0
}

// readItem reads an item and its value, which is nil if there is none.
func readItem(db *bbolt.DB, key [keySize]byte) (x item, value []byte, err error) {
	err = boltfile.View(db, func(tx *bbolt.Tx) error {
		record := tx.Bucket(sessionsBucket).Get(key[:])
		if record == nil {
			return nil
		}
		v, ok := checksum.Cut(record, key[:])
		if ok {
			v = bytes.Clone(v)
			x, ok = itemOf(v)
		}
		if !ok {
			return errRecord
		}
		value = v
		return nil
	})
	return x, value, err
}

// Have is Get without the data.
func (m *Machine) Have(in Space, id []byte, now uint64) (Data, bool, error) {
	f := m.locate(in, id, now)
	if f.err != nil || f.seq == 0 {
		return Data{}, false, f.err
	}
	return f.data(), true, nil
}

// Len is the number of sessions and records, with those that have expired and not been dropped yet. It omits
// protected internal records.
func (m *Machine) Len() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, _ := m.c.clientUsage()
	return n
}

// Expiring is how many of what Len counts have an expiry: all sessions, and some records.
func (m *Machine) Expiring() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n := 0
	for _, s := range m.c.spaces.all {
		n += s.index.expiring - m.c.protectedIn(s).expiring
	}
	return n
}

// Live tells whether there are sessions or records that have not expired by now.
func (m *Machine) Live(now uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.live(max(now, m.c.stamp))
}

// Records is how many of what Len counts are records, and the size of their keys and values.
func (m *Machine) Records() (n int, bytes uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	sessions := m.c.spaces[Sessions].index
	n, bytes = m.c.clientUsage()
	return n - sessions.len(), bytes - sessions.bytes
}

// InternalRecords returns the number of internal records that Len omits.
func (m *Machine) InternalRecords() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.protectedUsage().Records
}

// Bytes is the size of the ids and data of all that Len counts.
func (m *Machine) Bytes() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, bytes := m.c.clientUsage()
	return bytes
}

// Plain is the number of sessions and records whose data are not sealed, with those that a restore has staged, and
// those of generations that were given up and may still be in the file.
func (m *Machine) Plain() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n := m.c.plain() + m.c.plaintextGarbage
	if m.c.staged != nil {
		n += m.c.staged.plain()
	}
	return n
}

// PlainOps is the number of operations since Open that brought data which are not sealed. Refused ones count too: the
// log has their data as well.
func (m *Machine) PlainOps() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.plainOps
}

// Applied is the index and term of the last entry that is part of the state.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.applied, m.c.appliedTerm
}

// Clock is the last stamp, in ms since 1970, and the time at which the next session expires, or what a restore has left
// is given up, 0 when there is none.
func (m *Machine) Clock() (stamp, next uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if s, r := m.c.next(); r != 0 && s.index.at(r).expiry != never {
		next = s.index.at(r).expiry
	}
	if s := m.c.staged; s != nil && (next == 0 || s.lastActive+stagedTTL < next) {
		next = s.lastActive + stagedTTL
	}
	return m.c.stamp, next
}
