package state

import (
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
)

// This file stores and removes items in memory, and queues the changes for the next flush. All callers hold Machine.mu.

// store puts x into s with a new sequence number, and queues it for the next flush. r is the item being overwritten, or
// 0.
func (m *Machine) store(s *space, r ref, x item, expiry uint64) (seq uint64) {
	if s.index.scans != nil && internalkey.IsReserved(x.id) {
		x.owner = m.scratch.owner
	}
	seq = m.nextSeq(s.generation)
	m.storeAs(s, r, x, expiry, seq)
	return seq
}

// storeAs is like store, but uses the sequence number seq.
func (m *Machine) storeAs(s *space, r ref, x item, expiry, seq uint64) {
	ring := m.c.rings.of(x)
	next := metadata{expiry: expiry, seq: seq, flags: x.flags, ring: ring, kind: x.kind,
		group: groupOf(x.kind, expiry, m.c.stamp)}
	if r == 0 {
		r = s.index.insert(x.id, next, len(x.data))
	} else {
		m.detach(s, r)
		m.releaseValue(s, r)
		s.index.replace(r, next, len(x.data))
	}
	s.attach(r)
	s.setValue(r, x)
	m.queueWrite(s, r)
}

// queueWrite counts the new version of item r, and queues it for the next flush.
func (m *Machine) queueWrite(s *space, r ref) {
	x := s.index.at(r)
	s.sealedBy[x.ring]++
	m.backlog.queueAdd(r, x.seq)
	m.backlog.addBytes(int(x.size))
}

// setValue keeps the new value of the item r in memory.
func (s *space) setValue(r ref, x item) {
	value := makeValue(x)
	s.unflushed[r] = value
	delete(s.origins, r)
	if internalkey.IsReserved(x.id) {
		s.held.set(x)
	}
	if s.index.at(r).internal {
		s.internal[string(x.id)] = value
		s.noteLimit(string(x.id))
	}
	if s.index.at(r).staging {
		s.notePiece(value)
	}
}

// reseal replaces the data of record r with a re-encrypted copy of the same value. The record's version does not
// change, and neither does its position in the state file.
func (m *Machine) reseal(s *space, r ref, key, data []byte, sealed bool) (version uint64) {
	x := s.index.at(r)
	switch x.place {
	case inMemory:
		m.backlog.addBytes(-int(x.size))
	// The flush will overwrite the old copy in the state file. Also queue that copy for deletion, because the record
	// may be removed before the flush and then never be written.
	case onDisk:
		m.cache.invalidate(x.seq)
		m.backlog.queueDelete(sessionKey(x.expiry, x.seq))
		fallthrough
	case flushing:
		m.backlog.queueAdd(r, x.seq)
	}
	m.backlog.addBytes(len(data))
	now := item{record: true, sealed: sealed, flags: x.flags, kind: x.kind, id: key, data: data,
		owner: s.held.ownerOf(key)}
	s.setValue(r, now)
	s.sealedBy[x.ring]--
	x.place, x.ring = inMemory, m.c.rings.of(now)
	s.sealedBy[x.ring]++
	if s == s.forest.pages {
		s.forest.grow(s.treeOfPage(r), int64(len(data))-int64(x.size))
	}
	s.index.resize(r, len(data))
	return versionOf(x.seq)
}

// drop removes item r from s and, with the next flush, from the state file. If r is a large collection, its pages are
// removed too. The removal causes an event of the given kind, with the keyspace notifications in codes.
func (m *Machine) drop(s *space, r ref, kind wire.Kinds, codes ...notify.Code) {
	m.scratch.idBuffer = s.index.appendID(m.scratch.idBuffer[:0], r)
	m.emit(kind, s.at, m.scratch.idBuffer, codes...)
	m.detach(s, r)
	m.remove(s, r)
}

// remove is like drop, but leaves the item's tree unchanged.
func (m *Machine) remove(s *space, r ref) {
	m.releaseValue(s, r)
	delete(s.unflushed, r)
	delete(s.origins, r)
	if s.index.at(r).internal {
		key := string(s.index.appendID(nil, r))
		delete(s.internal, key)
		s.noteLimit(key)
	}
	if x := s.index.at(r); x.internal || x.staging {
		key := s.index.appendID(nil, r)
		s.held.set(item{id: key})
		delete(s.pieces, string(key))
	}
	s.index.remove(r)
}

// releaseValue discards the current value of item r, which is about to be overwritten or removed. A value in the state
// file is queued for deletion. If a flush is writing the value, finishFlush queues the deletion instead.
func (m *Machine) releaseValue(s *space, r ref) {
	x := s.index.at(r)
	s.sealedBy[x.ring]--
	switch x.place {
	case inMemory:
		m.backlog.cancelAdd(x.size)
	case onDisk:
		m.cache.invalidate(x.seq)
		m.discard(sessionKey(x.expiry, x.seq), x.bytes())
	}
}

// current returns the slot of the item with the given ID, or 0. If the item has expired, current removes it and returns
// 0.
func (m *Machine) current(s *space, id []byte) ref {
	r := s.index.find(id)
	if r != 0 && m.expired(s, r) {
		m.drop(s, r, wire.Expired)
		m.countDropped(1, 0, 0)
		return 0
	}
	return r
}
