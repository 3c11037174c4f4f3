package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire/store"
)

// This file implements internal records: records that distcache stores for its own use, and that are protected from
// eviction and, in most cases, from a client's flush command. Package internalkey defines the rules.
//
//  1. Internal records are stored in their database like all other records. Their values also stay in memory, in
//     space.internal, so that emptying the database can copy them to the next generation without reading the file.
//  2. The protection applies from level.InternalRecords on. Below that level, internal records are deleted, evicted and
//     counted like all others, as they are on the nodes of earlier releases.

// protects reports whether the cluster's format level is high enough for internal records to be protected from eviction
// and from clients' flush commands.
func (c *contents) protects() bool { return c.level >= level.InternalRecords }

// protected reports whether item r of s is an internal record that is exempt from eviction and from the limits.
func (c *contents) protected(s *space, r ref) bool { return s.index.at(r).internal && c.protects() }

// survivesFlush reports whether item r of s, which has the given key, stays when a client empties its database.
func (c *contents) survivesFlush(s *space, r ref, key []byte) bool {
	return c.protected(s, r) && internalkey.SurvivesFlush(key)
}

// protectedIn returns the totals of the internal records in s that are exempt from eviction and from the limits.
func (c *contents) protectedIn(s *space) internalTotals {
	if !c.protects() {
		return internalTotals{}
	}
	return s.index.internal
}

// protectedUsage returns the number and size of all internal records that are exempt from eviction and from the limits.
func (c *contents) protectedUsage() internalkey.Usage { return c.sum(c.protectedIn) }

// exempt reports whether item r of s is never evicted, and does not count towards the store's limits. That is true of
// internal records, and of the temporary copies of large collections (staging.go).
func (c *contents) exempt(s *space, r ref) bool {
	return c.protected(s, r) || s.index.at(r).staging && c.exemptsStaging()
}

// exemptIn returns the totals of the items in s that are exempt from eviction and from the limits.
func (c *contents) exemptIn(s *space) internalTotals {
	all, staging := c.protectedIn(s), c.stagingIn(s)
	all.Add(staging.Records, staging.Bytes)
	all.expiring += staging.expiring
	all.expirySum += staging.expirySum
	return all
}

// sum adds up the results of totalsIn for all namespaces.
func (c *contents) sum(totalsIn func(*space) internalTotals) (u internalkey.Usage) {
	for _, s := range &c.spaces {
		if s != nil {
			in := totalsIn(s)
			u.Add(in.Records, in.Bytes)
		}
	}
	return u
}

// clientUsage returns the number and size of the items that count towards the limits.
func (c *contents) clientUsage() (items int, bytes uint64) {
	u := c.sum(c.exemptIn)
	return c.len() - u.Records, c.bytes() - uint64(u.Bytes)
}

// flushable returns the number of items in s that a client's flush command, such as FLUSHDB, would delete.
func (c *contents) flushable(s *space) int {
	n := s.index.len() - c.protectedIn(s).Records
	if c.protects() && s.internal[internalkey.Functions] != nil {
		n++
	}
	return n
}

// keyCount returns the number of keys in s that is reported to clients, for example by DBSIZE.
func (c *contents) keyCount(s *space) int { return c.flushable(s) - s.index.staging.Records }

// copySurvivors preserves distcache's internal records when a client empties a database, as with FLUSHDB. It copies the
// records that must survive from the old contents to the new contents. The records keep their versions.
func (m *Machine) copySurvivors(from, to *space) {
	if !m.c.protects() {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(from.internal)) {
		if internalkey.SurvivesFlush(key) {
			x, _ := itemOf(from.internal[key])
			old := from.index.at(from.index.find(x.id))
			m.storeAs(to, 0, x, old.expiry, seqOf(to.generation, versionOf(old.seq)))
		}
	}
}

// keepAccessRules copies the cluster's current access rules, if there are any, into restored, the new contents of
// database 0. They replace the backup's rules, so that a restore gives no client more access than it has.
// keepAccessRules returns the number of records that it has added.
func (m *Machine) keepAccessRules(restored *space) (added int) {
	before := restored.index.len()
	if value := m.c.spaces[Records].internal[internalkey.Access]; value != nil && m.c.level >= level.Access {
		x, _ := itemOf(value)
		m.store(restored, restored.index.find(x.id), x, never)
	}
	return restored.index.len() - before
}

// scanInternal is a fast path for a key scan that can match only internal records (data that distcache stores for its
// own use). It returns the unexpired ones whose keys start with prefix. It returns false if the prefix is not reserved
// for internal records. It also returns false if the keys do not fit into one response.
func (s *space) scanInternal(prefix string, now uint64) (found []store.Found, ok bool) {
	if !internalkey.Is(prefix) {
		return nil, false
	}
	size := 0
	for key := range s.internal {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		size += scanorder.Cost(len(key))
		if size > scanorder.MaxBytes {
			return nil, false
		}
		if x := s.index.at(s.index.find([]byte(key))); x.expiry > now {
			found = append(found, store.Found{Key: key, Type: x.kind})
		}
	}
	slices.SortFunc(found, func(a, b store.Found) int { return strings.Compare(a.Key, b.Key) })
	return found, true
}
