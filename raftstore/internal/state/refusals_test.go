package state

import (
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// wantRefusal checks that the reason for which database db refuses writes contains each of the texts.
func (m *sharedMachine) wantRefusal(db uint8, texts ...string) {
	m.t.Helper()
	var got string
	for _, d := range m.Databases(m.h, m.h.Stamp, nil) {
		if d.DB == db {
			got = d.Refusing
		}
	}
	for _, want := range texts {
		if !strings.Contains(got, want) {
			m.t.Errorf("database %d has the reason %q, want %q", db, got, want)
		}
	}
}

// byLimit returns keys if the cluster limits the number of keys, and otherwise bytes.
func (m *sharedMachine) byLimit(keys, bytes string) string {
	if m.h.Capacity != 0 {
		return keys
	}
	return bytes
}

func TestRefusalNamesTheLimitOfAKeptDatabase(t *testing.T) {
	for _, l := range []byte{level.FairEviction, level.NamedVictims} {
		atEachLimit(t, func(m *sharedMachine) {
			m.h.Version = l
			m.change(wire.OK, limitPart(0, dblimit.Limit{Keep: true}),
				limitPart(1, dblimit.Limit{MaxKeys: 10, MaxBytes: 2048, Keep: true}),
				limitPart(2, dblimit.Limit{MaxKeys: 20, MaxBytes: 1024, Keep: true}),
				limitPart(3, dblimit.Limit{MaxKeys: 10, Keep: true}))
			m.fill(1, 11, 100, time.Hour)
			m.wantRefusal(1, "its own limit of 10 keys", "dc_admin limit 1 -max-keys")
			m.fill(2, 11, 100, time.Hour)
			m.wantRefusal(2, "its own limit of 1.0 KiB", "dc_admin limit 2 -max-bytes")

			applyNext(m.t, m.Machine, m.h, changeOf(storeIn(1, "a", 100, 0), storeIn(4, "b", 100, 0)))
			m.wantRefusal(4, "also wrote to database 1")

			m.fill(0, 100, 100, time.Hour)
			m.fill(3, 1, 100, time.Hour)
			m.wantRefusal(3, "kept databases together", "database 0", m.byLimit("80 keys", "7.8 KiB"),
				m.byLimit("raise -sessions", "raise -max-bytes"))
		})
	}
}

func TestRefusalNamesTheQueueThatFillsTheCluster(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.change(wire.OK, limitPart(0, dblimit.Limit{MaxKeys: 50, Keep: true}), collection(2, "jobs", wire.TypeList))
		m.addHashes(2, 120, 99)
		m.fill(0, 10, 100, time.Hour)
		for _, db := range []uint8{0, 2} {
			m.wantRefusal(db, "the cluster's limit of "+m.byLimit("100 keys", "9.8 KiB"), "database 2")
		}
	})
}

func TestRefusalNamesTheLimitOfADatabaseThatEvicts(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.change(wire.OK, limitPart(1, dblimit.Limit{MaxBytes: 1024}), collection(1, "jobs", wire.TypeList))
		m.fill(1, 1, 2000, time.Hour)
		m.wantRefusal(1, "too large", "its own limit of 1.0 KiB")
		m.addHashes(1, 20, 9)
		m.wantRefusal(1, "collections without a TTL", "its own limit of 1.0 KiB", "dc_admin limit 1 -max-bytes")
	})
}
