package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// This file accounts client sessions, internal records and staged trees to their owners, so that no client can use them
// up. An owner is the name of a client; see entry.Op.Owner. What nodes, administrators and clients without a name hold
// has the empty owner, and so has everything that was written below level.Owners or restored from a backup.
//
//  1. A record belongs to the client that wrote it last. The owner is part of the record's value in the state file.
//  2. A name may add records only while it holds no more than stays free (dynamic thresholds, Choudhury and Hahne,
//     1998). So the name that holds the most is refused first, and the others always find space.
//  3. Names cannot use the last quarter of the limits for internal records. The staged trees of all names share twice
//     the limits, so that one name can stage the largest collection. The empty owner has limits of its own for those.
//  4. Opening a client session always succeeds, at the expense of the owner that has the most.

// RulesChanged is the status of a client's write that was checked against other access rules than the current ones. It
// has had no effect, and may be retried with the same request ID.
const RulesChanged wire.Status = 195

// reservedSessions is the number of client sessions that the empty owner never loses to a name.
const reservedSessions = 64

// isFenced reports whether op must be refused with RulesChanged.
func (m *Machine) isFenced(op *entry.Op) bool {
	if op.Rules == 0 {
		return false
	}
	version, s := uint64(0), m.c.spaces[Records]
	if r := s.index.find([]byte(internalkey.Access)); r != 0 {
		version = versionOf(s.index.at(r).seq)
	}
	return op.Rules != version+1
}

// A holding is a record that belongs to a name.
type holding struct {
	owner string
	bytes int // the size of the key and the data
}

// holdings lists the records of one database that belong to names.
type holdings struct {
	internal, staged map[string]holding           // internal records and roots of staged trees, by key
	usage            map[string]internalkey.Usage // the totals of internal, by owner
}

func newHoldings() holdings {
	return holdings{make(map[string]holding), make(map[string]holding), make(map[string]internalkey.Usage)}
}

// ownerOf returns the owner of the record with the given key.
func (h *holdings) ownerOf(key []byte) string {
	return cmp.Or(h.internal[string(key)].owner, h.staged[string(key)].owner)
}

// set records the owner of x, which replaces any record with the same key. For a deleted record, pass no owner.
func (h *holdings) set(x item) {
	if old, ok := h.internal[string(x.id)]; ok {
		h.count(old.owner, -1, -old.bytes)
	}
	delete(h.internal, string(x.id))
	delete(h.staged, string(x.id))
	if now := (holding{x.owner, len(x.id) + len(x.data)}); x.owner != "" && internalkey.IsStaging(x.id) {
		h.staged[string(x.id)] = now
	} else if x.owner != "" {
		h.internal[string(x.id)] = now
		h.count(x.owner, 1, now.bytes)
	}
}

func (h *holdings) count(owner string, records, bytes int) {
	u := h.usage[owner]
	u.Add(records, bytes)
	h.usage[owner] = u
	if u.Records == 0 {
		delete(h.usage, owner)
	}
}

// allowsInternal reports whether the operation being applied may grow the internal records by growth.
func (m *Machine) allowsInternal(growth internalkey.Usage) bool {
	u := m.c.protectedUsage()
	if m.scratch.owner != "" {
		// Count this client's records twice: a client must leave as much free for others as it holds itself.
		for _, s := range m.c.spaces.keyed {
			u.Add(s.held.usage[m.scratch.owner].Records, s.held.usage[m.scratch.owner].Bytes)
		}
		u.Add(internalkey.MaxRecords/4+growth.Records, internalkey.MaxBytes/4+growth.Bytes)
	}
	return u.Allows(growth)
}

// allowsStaging reports whether the operation being applied may grow the staged trees by growth.
func (m *Machine) allowsStaging(growth internalkey.Usage, h entry.Header) bool {
	u := m.c.stagingUsage()
	for _, s := range m.c.spaces.keyed {
		for key, held := range s.held.staged {
			bytes := int(s.weight(s.index.find([]byte(key))))
			if m.scratch.owner == "" {
				u.Add(-1, -bytes)
			} else if held.owner == m.scratch.owner {
				u.Add(1, bytes) // Count the tree twice: a client must leave as much free for others as it holds.
			}
		}
	}
	if m.scratch.owner != "" {
		u = internalkey.Usage{Records: (u.Records + 1) / 2, Bytes: (u.Bytes + 1) / 2}
	}
	return u.AllowsStaging(growth, h.Bytes)
}

// release frees what the names that match pattern hold. Ticket keys and function libraries stay, because other clients
// use them. A pattern is a name, or the start of a name followed by "*".
func (m *Machine) release(pattern string) {
	start, isPrefix := strings.CutSuffix(pattern, "*")
	matches := func(owner string) bool {
		return owner != "" && (owner == pattern || isPrefix && strings.HasPrefix(owner, start))
	}
	for id, o := range m.c.clientSessions.byID {
		if matches(o.owner) {
			m.c.clientSessions.remove(id)
		}
	}
	for _, s := range m.c.spaces.keyed {
		for _, held := range []map[string]holding{s.held.internal, s.held.staged} {
			for _, key := range slices.Sorted(maps.Keys(held)) {
				shared := key == internalkey.Functions || strings.HasPrefix(key, internalkey.TicketsPrefix)
				if matches(held[key].owner) && !shared {
					m.drop(s, s.index.find([]byte(key)), wire.Deleted)
					m.keySetChanged(s.at, []byte(key))
				}
			}
		}
	}
}

// evict removes the least recently used client session of the owner that has the most.
func (cs *clientSessions) evict() {
	counts := map[string]int{"": -reservedSessions}
	for _, o := range cs.byID {
		counts[o.owner]++
	}
	cs.remove(slices.MinFunc(slices.Collect(maps.Keys(cs.byID)), func(i, j uint64) int {
		a, b := cs.byID[i], cs.byID[j]
		return cmp.Or(counts[b.owner]-counts[a.owner], cmp.Compare(a.lastSeen, b.lastSeen), cmp.Compare(i, j))
	}))
}
