package state

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// applyAll applies one log entry and fails the benchmark unless every operation succeeds.
func applyAll(b *testing.B, m *Machine, index uint64, batch []byte) {
	results, err := m.Apply(index, 1, batch)
	if err != nil {
		b.Fatal(err)
	}
	for i, r := range results {
		if r.Status != wire.OK {
			b.Fatalf("operation %d of entry %d: %v", i, index, r.Status)
		}
	}
}

// fill adds n sessions, each with a 32-byte ID and 1 KiB of data, to an empty machine and flushes them.
func fill(b *testing.B, m *Machine, n int) {
	b.Helper()
	data := make([]byte, 1024)
	random := rand.NewChaCha8([32]byte{})
	applyAll(b, m, 1, encode(entry.Header{Stamp: 1_000_000}, openSessionOp(1)))
	index := uint64(1)
	for n > 0 {
		batch := entry.Begin(nil)
		count := min(n, 100)
		for range count {
			var id [32]byte
			random.Read(id[:])
			random.Read(data)
			timeout := 3_600_000 + binary.BigEndian.Uint64(id[:])%1_000_000
			batch = entry.AppendOp(batch, &entry.Op{
				Kind: entry.Add, Identity: identity(), Timeout: timeout, ID: id[:], Data: data})
		}
		index++
		entry.PutHeader(batch, entry.Header{Stamp: 1_000_000 + index, Count: count})
		applyAll(b, m, index, batch)
		n -= count
	}
	testutil.OK(b, m.Flush())
}

// BenchmarkOpen measures validating and loading the state file, which a node must do on every restart.
func BenchmarkOpen(b *testing.B) {
	for _, n := range []int{10_000, 1_000_000} {
		b.Run("sessions="+strconv.Itoa(n), func(b *testing.B) {
			path := filepath.Join(b.TempDir(), "state.db")
			m := openAt(b, path, Options{})
			fill(b, m, n)
			testutil.OK(b, m.Close())
			for b.Loop() {
				m, err := Open(path, Options{})
				testutil.OK(b, err)
				if m.Len() != n {
					b.Fatalf("%d sessions", m.Len())
				}
				b.StopTimer()
				m.Close()
				b.StartTimer()
			}
		})
	}
}

// BenchmarkApply measures encoding and applying a log entry that adds 100 sessions, while as many sessions expire.
func BenchmarkApply(b *testing.B) {
	m := openAt(b, filepath.Join(b.TempDir(), "state.db"), Options{})
	fill(b, m, 10_000)
	index, _ := m.Applied()
	stamp, _ := m.Clock()
	var batch []byte
	var id [32]byte
	for b.Loop() {
		batch = entry.Begin(batch[:0])
		for range 100 {
			who := identity()
			binary.BigEndian.PutUint64(id[:], who.Counter)
			batch = entry.AppendOp(batch, &entry.Op{
				Kind: entry.Add, Identity: who, Timeout: 100, ID: id[:], Data: id[:]})
		}
		index, stamp = index+1, stamp+1
		entry.PutHeader(batch, entry.Header{Stamp: stamp, Count: 100})
		applyAll(b, m, index, batch)
	}
}

// BenchmarkStore measures applying a log entry that stores 100 records, with new keys and with existing keys. The
// flusher does not run.
func BenchmarkStore(b *testing.B) {
	for name, keys := range map[string]uint64{"new": 1 << 40, "replaced": 100_000} {
		b.Run(name, func(b *testing.B) {
			m := openAt(b, filepath.Join(b.TempDir(), "state.db"), manualFlush)
			applyAll(b, m, 1, encode(entry.Header{Stamp: 1_000_000}, openSessionOp(1)))
			var batch []byte
			index := uint64(1)
			apply := func() {
				batch = entry.Begin(batch[:0])
				for range 100 {
					who := identity()
					batch = entry.AppendOp(batch, &entry.Op{Kind: entry.Store, Identity: who, Timeout: 100_000_000,
						ID: fmt.Appendf(nil, "user:%d", who.Counter*0x9e3779b97f4a7c15%keys), Data: []byte("value")})
				}
				index++
				entry.PutHeader(batch, entry.Header{Stamp: 1_000_000 + index, Count: 100})
				applyAll(b, m, index, batch)
			}
			for range 2000 {
				apply()
			}
			for b.Loop() {
				apply()
			}
		})
	}
}

// BenchmarkGet measures reading sessions that have been flushed to the state file.
func BenchmarkGet(b *testing.B) {
	benchmarkRead(b, func(m *Machine, id []byte) ([]byte, bool, error) {
		d, ok, err := m.Get(Sessions, id, 0)
		return d.Bytes, ok, err
	})
}

func BenchmarkHave(b *testing.B) {
	benchmarkRead(b, func(m *Machine, id []byte) ([]byte, bool, error) {
		_, ok, err := m.Have(Sessions, id, 0)
		return nil, ok, err
	})
}

func benchmarkRead(b *testing.B, read func(*Machine, []byte) ([]byte, bool, error)) {
	m := openAt(b, filepath.Join(b.TempDir(), "state.db"), Options{})
	fill(b, m, 10_000)
	var ids [][]byte
	for _, r := range m.c.spaces[Sessions].index.order {
		ids = append(ids, m.c.spaces[Sessions].index.appendID(nil, r))
	}
	for i := 0; b.Loop(); i++ {
		if _, there, err := read(m, ids[i%len(ids)]); !there || err != nil {
			b.Fatal(there, err)
		}
	}
}

// BenchmarkRewrite measures applying and flushing the writes of 1 KiB records: of new keys, and of random keys among
// 200,000 after the file's garbage has reached its limit. It reports the pages of the file that each write costs.
func BenchmarkRewrite(b *testing.B) {
	const keys, perFlush = 200_000, 1000
	m := newMachine(b, manualFlush)
	h, value := entry.Header{Stamp: 1_000_000, Version: level.Newest}, make([]byte, 1024)
	write := func(flushes int, key func() int) {
		for range flushes {
			ops := make([]entry.Op, perFlush)
			for i := range ops {
				ops[i] = entry.Op{Kind: entry.Store, Identity: identity(), Timeout: 3_600_000,
					ID: fmt.Append(nil, "key", key()), Data: value}
			}
			h.Stamp += 140
			applyNext(b, m, h, ops...)
			flush(b, m)
		}
	}
	added, random := 0, rand.New(rand.NewPCG(1, 1))
	newKey, oldKey := func() int { added++; return added }, func() int { return random.IntN(keys) }
	measure := func(key func() int) func(*testing.B) {
		return func(b *testing.B) {
			before := m.db.Stats().TxStats
			for b.Loop() {
				write(1, key)
			}
			after := m.db.Stats().TxStats
			b.ReportMetric(float64(after.GetWrite()-before.GetWrite())/float64(b.N*perFlush), "pages/write")
		}
	}
	write(keys/perFlush, newKey)
	write(3*keys/perFlush, oldKey)
	b.Run("rewrite", measure(oldKey))
	b.Run("add", measure(newKey))
}
