package store

import (
	"cmp"
	"time"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

// This file keeps a Memory within its limit. Package eviction has the policy for records.

// candidates holds the clients' records of one database for eviction.
type candidates struct {
	eviction.Table
	slots []*item
	free  []int32 // the unused slots
}

// groupOf returns the group of a record that has the type t and the given TTL, and replaces old, which may be nil.
func groupOf(t wire.Type, timeout time.Duration, keepExpiry bool, old *item) eviction.Group {
	inherits := keepExpiry && old != nil
	switch {
	case inherits && old.expiry != never:
		return old.group
	case inherits, timeout == never:
		return eviction.GroupOf(t, eviction.NoTTL)
	}
	return eviction.GroupOf(t, uint64(max(timeout, 0)/time.Second))
}

// add adds x to the group g. If x replaces old, x takes over its slot and its history.
func (c *candidates) add(x, old *item, g eviction.Group) {
	switch last := len(c.free) - 1; {
	case old != nil:
		x.slot, old.group = old.slot, eviction.None
	case last >= 0:
		x.slot, c.free = c.free[last], c.free[:last]
	default:
		x.slot, c.slots = int32(len(c.slots)), append(c.slots, nil)
	}
	x.group, c.slots[x.slot] = g, x
	c.Write(int(x.slot), g)
}

func (c *candidates) remove(x *item) {
	c.Remove(int(x.slot))
	x.group = eviction.None
	c.slots[x.slot] = nil
	c.free = append(c.free, x.slot)
}

// pool describes the store's limit and its usage for the eviction policy. It adds each database's usage to usages.
func (m *Memory) pool(usages *[wire.Databases]eviction.Usage) eviction.Pool {
	inUse := 0
	for db := range usages {
		if records := len(m.queues[recordQueues+db]); records > 0 || usages[db] != (eviction.Usage{}) {
			c := &m.databases[db].candidates
			evictable := c.Records().Evictable()
			usages[db].Spared += int64(records) - evictable
			usages[db].Evictable += evictable
			usages[db].Recyclable, inUse = c.Recyclable(), db+1
		}
	}
	return eviction.Pool{Limit: int64(m.limit), Databases: usages[:inUse],
		Sessions: min(int64(len(m.queues[sessionQueue])), dblimit.SessionShare(int64(m.limit)))}
}

// admits reports whether the records that parts store are within the limit, or eviction can make room for them.
func (m *Memory) admits(parts []wire.Part) bool {
	if m.limit <= 0 || m.clientItems()+len(parts) <= m.limit {
		return true
	}
	var changes [wire.Databases]eviction.Usage
	var emptied, queues [wire.Databases]bool
	pageGrowth := make(map[treeID]int)
	for i := range parts {
		p := &parts[i]
		if codec.IsPageDB(p.DB) {
			pageGrowth[treeOfPart(p)] += len(p.Value) - len(m.readPage(Name{DB: p.DB, Key: string(p.Key)}).Value)
			continue
		}
		if internalkey.IsReserved(p.Key) {
			continue
		}
		u := &changes[p.DB]
		if p.Do == wire.DoEmpty {
			u.Evictable, emptied[p.DB] = -m.databases[p.DB].candidates.Records().Evictable(), true
			u.Spared = -int64(len(m.queues[recordQueues+p.DB])) - u.Evictable
		}
		var old *item
		if !emptied[p.DB] && (p.Do == wire.DoStore || p.Do == wire.DoErase) {
			old = m.items[itemKey{p.DB + 1, string(p.Key)}]
		}
		if old != nil {
			*counterOf(old.group, &u.Evictable, &u.Spared)--
			u.Write.Consumes = u.Write.Consumes || consumes(p, old)
		}
		if p.Do == wire.DoStore {
			g := groupOf(p.Type, cmp.Or(p.Timeout, never), p.KeepExpiry, old)
			*counterOf(g, &u.Evictable, &u.Spared)++
			*counterOf(g, &u.Write.Evictable, &u.Write.Spared)++
			queues[p.DB] = queues[p.DB] || g == eviction.Queues
		}
		u.Write.Growth, u.Write.SparedGrowth = u.Evictable+u.Spared, u.Spared
	}
	for tree, bytes := range pageGrowth {
		changes[tree.db].Write.Consumes = changes[tree.db].Write.Consumes || bytes < 0
	}
	pool := m.pool(&changes)
	for db := range pool.Databases {
		changes[db].Recyclable = changes[db].Recyclable && !queues[db]
	}
	return pool.Admits(eviction.Write{})
}

// consumes reports whether p, which overwrites or deletes the record old, takes elements from a collection.
func consumes(p *wire.Part, old *item) bool {
	if p.Tree != 0 {
		return p.Drains
	}
	return old.kind != wire.TypeString && (old.tree != 0 || len(p.Value) < len(old.data))
}

// counterOf returns the counter for records of the group g.
func counterOf(g eviction.Group, evictable, spared *int64) *int64 {
	if g.Evictable() {
		return evictable
	}
	return spared
}

// evict evicts sessions and records until the store is within its limit, or nothing else may be evicted. It
// spares the records whose version is above newest.
func (m *Memory) evict(now time.Duration, newest uint64) {
	for m.limit > 0 && m.clientItems() > m.limit {
		sessions := m.queues[sessionQueue]
		if x := m.nextToExpire(); x.expiry <= now {
			m.expireOrEvict(x, now)
		} else if int64(len(sessions)) > dblimit.SessionShare(int64(m.limit)) {
			m.expireOrEvict(sessions[0], now)
		} else {
			for _, x := range m.victims(newest) {
				m.expireOrEvict(x, now)
			}
			return
		}
	}
}

// victims returns the records to evict. Their versions are at most newest.
func (m *Memory) victims(newest uint64) (list []*item) {
	var usages [wire.Databases]eviction.Usage
	var choosers [wire.Databases]*eviction.Chooser
	for pool := m.pool(&usages); ; {
		db, recycle, ok := pool.Victim()
		if !ok {
			return list
		}
		c := &m.databases[db].candidates
		if choosers[db] == nil {
			choosers[db] = c.Chooser()
		}
		slot, ok := choosers[db].Choose(recycle, nil)
		if !ok {
			return list
		}
		if x := c.slots[slot]; x.seq <= newest {
			list = append(list, x)
			*counterOf(x.group, &usages[db].Evictable, &usages[db].Spared)--
		}
	}
}
