package raftstore

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A simCounter is a record that clients increase through all nodes, as INCR does: in the nodes' engines commands wait
// for each other and share commits. No two clients hear the same number, and each hears a later one than anybody
// before.
type simCounter struct {
	mu       sync.Mutex
	seen     map[uint64]bool
	last     uint64
	replaced bool // by a backup: the counter may have gone back
}

var counterName = store.Name{DB: 2, Key: "counter"}

// increase has a node increase the counter.
func (s *sim) incrementCounter(ctx context.Context, p *process) error {
	c := &s.counter
	c.mu.Lock()
	before := c.last
	c.mu.Unlock()
	var next uint64
	w := keyspace.Txn{Names: []store.Name{counterName}, Writes: true}
	w.Run = func(t *keyspace.Tx) error {
		r, err := t.Get(counterName)
		if err != nil {
			return err
		}
		if next = 1; r != nil {
			next += binary.BigEndian.Uint64(r.Value)
		}
		return t.Put(counterName, &wire.Record{Value: binary.BigEndian.AppendUint64(nil, next)})
	}
	if err := p.engine.Do(ctx, &w); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.replaced && (c.seen[next] || next <= before) {
		s.fail("not linearizable", "%s: the counter was %d, and %d again: %v", p.who, before, next, c.seen[next])
	}
	c.seen[next], c.last = true, max(c.last, next)
	return nil
}

// restored is told that a backup is about to take the place of the counter.
func (c *simCounter) restored() {
	c.mu.Lock()
	c.replaced = true
	c.mu.Unlock()
}
