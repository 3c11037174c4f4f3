package state

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// withNamedVictims is like atEachLimit, at the level from which the leader names the victims.
func withNamedVictims(t *testing.T, test func(m *sharedMachine)) {
	atEachLimit(t, func(m *sharedMachine) {
		m.h.Version = level.NamedVictims
		test(m)
	})
}

func evictOp(m *Machine, h entry.Header) entry.Op {
	data, _, _ := m.Victims(h)
	return entry.Op{Kind: entry.Evict, Data: data}
}

// settle evicts the surplus, as the leader would, and then calls wantItems.
func (m *sharedMachine) settle(want ...int64) {
	m.t.Helper()
	if applyNext(m.t, m.Machine, m.h, evictOp(m.Machine, m.h)); m.HasSurplus(m.h.Capacity, m.h.Bytes) {
		m.t.Fatal("the victims have left a surplus")
	}
	m.wantItems(want...)
}

// collection returns a part that stores a collection of 100 bytes without a TTL.
func collection(db uint8, key string, t wire.Type) entry.Part {
	p := storeIn(db, key, 100, 0)
	p.Type = t
	return p
}

// addHashes tries to store n new hashes without a TTL, and checks how many are accepted.
func (m *sharedMachine) addHashes(db uint8, n, want int) {
	m.t.Helper()
	accepted := 0
	for range n {
		m.keys++
		if applyNext(m.t, m.Machine, m.h, changeOf(collection(db, fmt.Sprint(m.keys), wire.TypeHash)))[0] == wire.OK {
			accepted++
		}
		m.settle()
	}
	if accepted != want {
		m.t.Fatalf("%d of %d hashes were accepted, want %d", accepted, n, want)
	}
}

func (m *sharedMachine) wantKeys(db uint8, keys ...string) {
	m.t.Helper()
	for _, key := range keys {
		if m.c.spaces[Database(db)].index.find([]byte(key)) == 0 {
			m.t.Fatalf("%q was evicted", key)
		}
	}
}

func TestNamedVictimsShareFairly(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.addSessions(30)
		m.fill(0, 20, 100, time.Minute)
		m.fill(1, 300, 100, 24*time.Hour)
		m.settle(10, 20, 70)
		m.fill(2, 300, 100, 0)
		m.settle(10, 20, 35, 35)
		m.change(wire.OK, limitPart(2, dblimit.Limit{MaxKeys: 5}))
		m.settle(10, 20, 35, 5)
		m.addSessions(50)
		m.fill(2, 20, 100, 0) // A database at its own limit costs no session.
		m.settle(40, 20, 35, 5)
	})
}

func TestSmallGroupsSurviveACache(t *testing.T) {
	for _, ttl := range []time.Duration{0, 5 * time.Minute, 24 * time.Hour} {
		withNamedVictims(t, func(m *sharedMachine) {
			m.fill(0, 100, 100, ttl)
			m.change(wire.OK, storeIn(0, "lock", 100, 30*time.Second), storeIn(0, "login", 100, time.Hour),
				storeIn(0, "other login", 100, time.Hour), collection(0, "tag", wire.TypeSet))
			m.Machine = reopen(m.t, m.Machine)
			m.fill(0, 500, 100, ttl)
			m.settle(0, 100)
			m.wantKeys(0, "lock", "login", "other login", "tag")
		})
	}
}

func TestQueueIsNeverEvicted(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.change(wire.OK, collection(0, "queue", wire.TypeList))
		m.addHashes(0, 120, 99)
		if d := m.Databases(m.h, m.h.Stamp, nil)[0]; d.Refused != 21 || d.Refusing == "" || d.Spared != 1 ||
			m.Databases(m.h, m.h.Stamp+refusingMillis, nil)[0].Refusing != "" {
			m.t.Errorf("got %+v, want refusals that are reported for a while", d)
		}
		// Locks, caches, consumers and the first hash of another database are accepted.
		m.change(wire.OK, storeIn(0, "lock", 100, time.Minute))
		m.fill(1, 200, 100, time.Hour)
		shorter := collection(0, "queue", wire.TypeList)
		shorter.Value = shorter.Value[1:]
		m.change(wire.OK, shorter, collection(0, "active", wire.TypeList))
		m.addHashes(2, 5, 1)
		m.settle(0, 102, 49, 1)
		m.wantKeys(0, "lock")
	})
}

func TestQueueLeavesHalfToOtherDatabases(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.change(wire.OK, collection(1, "finished", wire.TypeList))
		m.addHashes(1, 120, 99)
		m.fill(0, 20, 100, 1440*time.Second)
		m.settle(0, 20, 100)
		m.fill(2, 200, 100, time.Hour) // A cache gets what the logins leave of the half.
		m.settle(0, 20, 100, 30)
		m.addHashes(1, 5, 0)
	})
}

// TestLoginsSurviveACacheWithASimilarTTL uses TTLs between the same two powers of two. The shortest TTL of a band must
// stay in that band through a restart, although a burst of writes takes the versions ahead of the log time.
func TestLoginsSurviveACacheWithASimilarTTL(t *testing.T) {
	for _, ttl := range []struct{ login, cache time.Duration }{{1440, 1200}, {1440, 1800}, {1280, 1200}} {
		withNamedVictims(t, func(m *sharedMachine) {
			m.fill(0, 90, 100, ttl.cache*time.Second)
			logins := []string{"ann", "bob", "eve"}
			for _, key := range logins {
				m.change(wire.OK, storeIn(0, key, 100, ttl.login*time.Second))
			}
			m.h.Stamp += 240_000 // A login of 1,440 s now has 1,200 s left.
			for range 2 {
				m.fill(0, 500, 100, ttl.cache*time.Second)
				m.settle(0, 100)
				m.wantKeys(0, logins...)
				m.Machine = reopen(m.t, m.Machine)
			}
		})
	}
}

// TestManyLoginsDisplaceAnIdleCache lets the logins become the largest band, beside a cache with a shorter TTL.
func TestManyLoginsDisplaceAnIdleCache(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.fill(0, 100, 100, 1200*time.Second)
		var logins []string
		for i := range 85 {
			logins = append(logins, fmt.Sprint("login", i))
			m.change(wire.OK, storeIn(0, logins[i], 100, 1440*time.Second))
			m.settle(0, 100)
		}
		m.wantKeys(0, logins...)
	})
}

func TestQueueGrowsToItsShare(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.fill(1, 20, 100, time.Hour)
		m.fill(2, 80, 100, time.Hour)
		m.addHashes(0, 100, 40)
		m.settle(0, 40, 20, 40)
	})
}

func TestCacheOfHashesKeepsWorking(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.addHashes(0, 150, 150)
		m.settle(0, 100)
		m.fill(1, 5, 100, time.Hour)
		m.addHashes(0, 5, 0) // They might be jobs, which must not go for another database.
		m.change(wire.OK, limitPart(0, dblimit.Limit{MaxKeys: 50}))
		m.settle(0, 50, 5)
		m.addHashes(0, 5, 5)
		m.settle(0, 50, 5)
	})
}

func TestLargeWriteIsKeptOrRefused(t *testing.T) {
	m := newSharedMachine(t, 0, 10_000)
	m.h.Version = level.NamedVictims
	m.fill(0, 100, 100, time.Hour)
	m.change(NotKept, storeIn(1, "large", 6000, time.Hour))
	m.change(NotKept, inDB(1, treeParts("large", 1, make([]byte, 6000), time.Hour)...)...)
	m.change(NotKept, storeIn(0, "large", 10_001, time.Hour))
	m.change(wire.OK, storeIn(1, "large", 4000, time.Hour))
	m.settle(0, 60, 1)
	m.change(wire.OK, eraseIn(1, "large"), storeIn(0, "large", 7000, time.Minute))
	m.settle(0, 31, 0)
	m.wantKeys(0, "large")
}

func TestStaleVictimsStay(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.fill(0, 101, 100, time.Hour)
		stale := evictOp(m.Machine, m.h)
		for victim := range entry.Refs(stale.Data) {
			m.change(wire.OK, storeIn(0, string(victim.Key), 100, time.Hour))
		}
		applyNext(m.t, m.Machine, m.h, stale)
		m.wantItems(0, 101)
		stale = evictOp(m.Machine, m.h)
		applyNext(m.t, m.Machine, entry.Header{Stamp: 1}, stale) // without a limit
		m.change(wire.OK, limitPart(0, dblimit.Limit{Keep: true}))
		applyNext(m.t, m.Machine, m.h, stale)
		m.wantItems(0, 101)
	})
}

// TestRandomVictims applies random writes under changing limits to two machines, which take turns as the leader. One
// restarts now and then, and so has another history of use.
func TestRandomVictims(t *testing.T) {
	testutil.Large(t)
	r := rand.New(rand.NewPCG(1, 1))
	both := []*Machine{newMachine(t, manualFlush), newMachine(t, manualFlush)}
	h := entry.Header{Stamp: 1, Version: level.NamedVictims, Capacity: 40, Bytes: 12_000}
	apply := func(op entry.Op) {
		applyNext(t, both[0], h, op)
		applyNext(t, both[1], h, op)
	}
	for i := range 5000 {
		h.Stamp += uint64(r.IntN(20))
		op, _ := randomSharedOp(r, both[0], uint32(i+1))
		apply(op)
		apply(evictOp(both[r.IntN(2)], h))
		// If ownSurplus has overestimated, the next entry evicts sessions.
		if apply(entry.Op{Kind: entry.Evict}); both[0].HasSurplus(h.Capacity, h.Bytes) {
			t.Fatalf("step %d has left a surplus", i)
		}
		if r.IntN(200) == 0 {
			both[1] = reopen(t, both[1])
		}
		_, want := both[0].Digest()
		if _, got := both[1].Digest(); got != want {
			t.Fatalf("step %d: the machines differ", i)
		}
		for _, m := range both {
			for at, s := range m.c.spaces.keyed {
				var records, bytes eviction.Sizes
				for _, x := range s.index.order {
					g := s.index.at(x).group
					if bytes.Add(g, int64(s.weight(x))); g != eviction.None {
						records.Add(g, 1)
					}
				}
				if records != *s.index.uses.Records() || bytes != newChooser(s).bytes {
					t.Fatalf("step %d: the groups of namespace %d have wrong sizes", i, at)
				}
			}
		}
	}
	stats := &both[0].capacity
	if min(stats.evicted[1], stats.evicted[2], stats.evicted[3], stats.refused[1].count) < 20 {
		t.Errorf("only %d refusals, and the evictions %v", stats.refused[1].count, stats.evicted[:4])
	}
}
