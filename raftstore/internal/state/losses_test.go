package state

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// wantLossWarning checks that database db has lost keys, and that its warning contains want. If want is empty, the
// database must have no warning. No other database may have one.
func (m *sharedMachine) wantLossWarning(db uint8, want string) {
	m.t.Helper()
	var got dblimit.Database
	for _, d := range m.Databases(m.h, m.h.Stamp, nil) {
		if d.DB == db {
			got = d
		} else if d.Evicting != "" {
			m.t.Errorf("database %d has the warning %q", d.DB, d.Evicting)
		}
	}
	if got.Evicted == 0 {
		m.t.Fatalf("database %d has lost no keys", db)
	}
	if !strings.Contains(got.Evicting, want) || (got.Evicting == "") != (want == "") {
		m.t.Errorf("got the warning %q, want %q", got.Evicting, want)
	}
}

func TestEvictionAtTheClustersLimitIsReported(t *testing.T) {
	for _, l := range []byte{level.FairEviction - 1, level.FairEviction, level.NamedVictims} {
		atEachLimit(t, func(m *sharedMachine) {
			m.h.Version = l
			m.fill(0, 10, 100, 2*time.Hour)
			m.fill(3, 200, 100, time.Hour)
			if l == level.NamedVictims {
				m.settle()
			}
			if m.h.Capacity != 0 {
				m.wantLossWarning(3, "limit of 100 keys; raise -sessions")
			} else {
				m.wantLossWarning(3, "limit of 9.8 KiB; raise -max-bytes")
			}
			m.h.Stamp += lossMillis
			m.wantLossWarning(3, "")
		})
	}
}

func TestDeclaredCacheCausesNoWarning(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.fill(1, 200, 100, time.Hour)
		m.settle()
		m.change(wire.OK, limitPart(1, dblimit.Limit{MaxKeys: 80}))
		m.wantLossWarning(1, "")
		m.fill(1, 200, 100, time.Hour) // For a moment, this also exceeds the cluster's limit.
		m.settle(0, 0, 80)
		m.wantLossWarning(1, "")
		m.fill(0, 30, 100, time.Hour) // The cache no longer gets what the operator has given it.
		m.settle(0, 30, 70)
		m.wantLossWarning(1, "the cluster reached its limit")
	})
}

func TestEvictedTagsAreReported(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.change(wire.OK, limitPart(1, dblimit.Limit{MaxKeys: 10}))
		m.addHashes(1, 20, 20)
		m.wantLossWarning(1, "")
		for i := range 20 {
			m.change(wire.OK, collection(1, fmt.Sprint("tag", i), wire.TypeSet))
			m.settle()
		}
		m.wantLossWarning(1, "tags")
	})
}
