package peerrpc

import (
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// TestWritesWaitForTheirLevel checks that operations which the first release cannot decode are rejected until the
// cluster's format level allows them. An old node would stop at such a log entry.
func TestWritesWaitForTheirLevel(t *testing.T) {
	stage := func(r backup.Record) entry.Op {
		r.State, r.ID = true, []byte("key")
		return entry.Op{Kind: entry.Stage, ID: []byte("restore"), Data: r.Append(nil)}
	}
	part := entry.Part{Part: wire.Part{Do: wire.DoErase, Key: []byte("key")}}
	for name, c := range map[string]struct {
		op    entry.Op
		first bool // first is set if the project's first release supports op.
	}{
		"a string":     {stage(backup.Record{Data: make([]byte, wire.MaxValue)}), true},
		"a database":   {stage(backup.Record{DB: 1}), false},
		"a hash":       {stage(backup.Record{Type: wire.TypeHash}), false},
		"a long value": {stage(backup.Record{Data: make([]byte, wire.MaxValue+1)}), false},
		"a change":     {entry.Op{Kind: entry.Change, Data: entry.AppendPart(nil, &part)}, false},
	} {
		b := entry.AppendOp(nil, &c.op)
		if _, err := parseWrite(b, level.KeyspaceFirst); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := parseWrite(b, level.First); (err == nil) != c.first {
			t.Errorf("%s, at the first level: %v", name, err)
		}
	}
}
