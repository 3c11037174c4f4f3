package memcache

import (
	"context"
	"fmt"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/monitoring/symptom"
)

// flush empties the client's database if the server's settings or the store allow that. It keeps the Redis functions.
func (o *op) flush(ctx context.Context) error {
	if !o.s.cfg.AllowFlush {
		if err := access.CheckFlush(ctx, o.s.store.Keyspace, o.db); err != nil {
			return err
		}
	}
	empty := func(tx *keyspace.Tx) error {
		_, err := tx.EmptyExceptFunctions(o.db)
		return err
	}
	return o.s.engine.Do(ctx, &keyspace.Txn{Writes: true, Memory: &o.lease, Client: o.client, Run: empty})
}

// reportRefusedFlush tells the operator which database the client has tried to flush.
func (o *op) reportRefusedFlush() {
	remedy := fmt.Sprintf("dc_admin limit %d -allow-flush", o.db)
	o.s.refusalLog.WarnOf(remedy, "flush_all refused; to allow it, run: "+remedy+dblimit.MemoryFlushRemedy)
	o.conn.AddSymptom(symptom.Symptom{Cause: symptom.FlushForbidden, Command: cmdFlush.String(), DB: o.db}, 1)
	o.s.core.CountRefusal()
}
