package fronttest

import (
	"context"
	"sync/atomic"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A ReadMeter is a store that measures the responses to its Read method.
type ReadMeter struct {
	store.Keyspace
	Bytes atomic.Int64 // Bytes is the total size of the values that Read has returned.
}

// MeterReads inserts a ReadMeter between r and its underlying store, and returns the ReadMeter.
func MeterReads(r *Remote) *ReadMeter {
	m := &ReadMeter{Keyspace: r.Keyspace}
	r.Keyspace = m
	return m
}

// Read implements [store.Keyspace].
func (m *ReadMeter) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := m.Keyspace.Read(ctx, names, how)
	for i := range records {
		m.Bytes.Add(int64(len(records[i].Value)))
	}
	return records, err
}
