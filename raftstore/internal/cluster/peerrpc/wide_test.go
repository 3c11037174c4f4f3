package peerrpc

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// TestWideWritesNeedTheirLevel checks that the leader keeps operations out of the log that older nodes cannot decode.
func TestWideWritesNeedTheirLevel(t *testing.T) {
	change := func(parts ...wire.Part) (op entry.Op) {
		for _, p := range parts {
			op.Kind, op.Data = entry.Change, entry.AppendPart(op.Data, &entry.Part{Part: p})
		}
		return op
	}
	many := make([]wire.Part, wire.MaxParts+1)
	for i := range many {
		many[i].Key = fmt.Append(nil, i)
	}
	for name, op := range map[string]entry.Op{
		"empty key":  change(wire.Part{}),
		"long key":   change(wire.Part{Key: make([]byte, wire.MaxKey+1)}),
		"many parts": change(many...),
		"page":       change(wire.Part{Do: wire.DoErase, DB: wire.PageDB(0), Key: []byte("0123456789abcdef")}),
		"root": change(wire.Part{Do: wire.DoStore, Key: []byte("k"),
			Record: wire.Record{Type: wire.TypeSet, Tree: 1}}),
		"restore": {Kind: entry.Stage, ID: []byte("id"), Data: (&backup.Record{State: true}).Append(nil)},
	} {
		b := entry.AppendOp(nil, &op)
		if _, err := parseWrite(b, level.Wide-1); err != wire.Corrupt {
			t.Errorf("%s below the level: %v, want Corrupt", name, err)
		}
		if _, err := parseWrite(b, level.Wide); err != nil {
			t.Errorf("%s at the level: %v", name, err)
		}
	}
}
