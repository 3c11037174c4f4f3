package state

import (
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// This file applies the operations on a single item. change.go has those on several records.

// applyWrite stores or deletes a single session or record, if the operation's condition holds.
func (m *Machine) applyWrite(op *entry.Op, h entry.Header) entry.Result {
	s := m.c.spaces[Sessions]
	if op.OnRecord() {
		s = m.c.spaces[Records]
	}
	stores := op.Kind == entry.Add || op.Kind == entry.Store
	old := m.current(s, op.ID)
	if old == 0 && !stores {
		return entry.Result{Status: wire.NotOK}
	}
	if status := checkWriteCondition(op, s, old); status != wire.OK {
		return entry.Result{Status: status}
	}
	expiry := m.expiry(op)
	if op.Keep && old != 0 {
		expiry = s.index.at(old).expiry
	}
	switch {
	case stores && op.Sealed && !covers(op.Data, op.Lasts(), expiry):
		return entry.Result{Status: SealAgain}
	case old != 0 && op.Reseal:
		return entry.Result{Version: m.reseal(s, old, op.ID, op.Data, op.Sealed)}
	case stores:
		return m.applyStore(op, h, itemRef{s, old}, expiry)
	}
	m.drop(s, old, wire.Deleted)
	m.keySetChanged(s.at, op.ID)
	return entry.Result{}
}

// checkWriteCondition returns wire.OK if the condition of op holds for item old of s, which is 0 if it does not exist.
func checkWriteCondition(op *entry.Op, s *space, old ref) wire.Status {
	condition := op.If
	if op.Kind == entry.Add {
		condition.If = wire.IfAbsent
	}
	if old == 0 {
		if condition.If == wire.IfPresent || condition.If == wire.IfVersion {
			return wire.NotOK
		}
		return wire.OK
	}
	status, failed := condition.Check(versionOf(s.index.at(old).seq)).(wire.Status)
	isIgnored := mutant.AnyVersion && status == wire.OtherVersion
	if !failed || isIgnored {
		return wire.OK
	}
	return status
}

// applyStore stores the item of op in old.space if the item fits, and makes room for it. old.ref is the item being
// overwritten, or 0.
func (m *Machine) applyStore(op *entry.Op, h entry.Header, old itemRef, expiry uint64) entry.Result {
	rules := m.evictionRules()
	size := len(op.ID) + len(op.Data)
	isRecord := op.Kind == entry.Store
	isLive := expiry > m.c.stamp
	if isRecord {
		if isLive && !m.fits(h, m.demandOfStore(op, old, expiry)) {
			return entry.Result{Status: NotKept}
		}
		m.syncVersionsToTime()
	} else if isLive {
		rules.admitSession(h, size)
	}
	version := m.add(old.space, old.ref, op, expiry)
	if old.ref == 0 {
		m.keySetChanged(old.at, op.ID)
	}
	rules.evictAfter(h, appliedWrite{items: 1, bytes: size, admitted: isLive, newestBefore: m.c.seq - 1})
	if !isRecord {
		return entry.Result{} // Clients do not use the versions of sessions.
	}
	return entry.Result{Version: version}
}

// demandOfStore returns the capacity that op needs to store a string in place of old, whose ref may be 0.
func (m *Machine) demandOfStore(op *entry.Op, old itemRef, expiry uint64) *demand {
	n := m.scratch.newDemand()
	m.require(n, Records, op.ID, op.Data, wire.TypeString, expiry)
	if old.ref == 0 {
		return n
	}
	n.replaced = append(n.replaced, old)
	if !m.c.isStaging(op.ID) {
		n.freed = int(old.weight(old.ref) - old.index.at(old.ref).bytes()) // the pages of a large collection
		n.growth[Records].bytes -= int64(n.freed)
	}
	return n
}

// NotKept is the status of a write that was refused because a limit is reached, and eviction cannot make room.
const NotKept wire.Status = 197

// SealAgain is the status of a write whose data is encrypted (sealed) under a key that is discarded before the item
// expires, or too long afterwards. Nothing is stored; the caller can encrypt the data again and retry.
const SealAgain wire.Status = 199

// covers reports whether the key that encrypted data lives as long as an item with this expiry time, and not much
// longer. The argument lasts says that the item needs a key that is never destroyed; see entry.Lasts.
func covers(data []byte, lasts bool, expiry uint64) bool {
	if lasts {
		expiry = seal.Forever
	}
	ok, err := seal.Covers(data, expiry)
	return ok && err == nil
}

// expiry returns the expiry time, in Unix milliseconds, of the item that op stores.
func (m *Machine) expiry(op *entry.Op) uint64 {
	if op.Kind == entry.Store && op.Timeout == 0 {
		return never
	}
	return m.c.stamp + op.Timeout
}

// add stores op's item in s and returns its version. old is the item being overwritten, or 0.
func (m *Machine) add(s *space, old ref, op *entry.Op, expiry uint64) (version uint64) {
	x := item{record: op.Kind == entry.Store, sealed: op.Sealed, flags: op.Flags, id: op.ID, data: op.Data}
	if expiry <= m.c.stamp { // Do not store an item that has already expired, as happens for an Add with a TTL of 0.
		return versionOf(m.nextSeq(s.generation))
	}
	m.emit(wire.Stored, s.at, op.ID, notify.Resolve(notify.OfStore(op.Timeout != 0 && !op.Keep), old != 0)...)
	return versionOf(m.store(s, old, x, expiry))
}
