package peerrpc

import (
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

func TestOnlySingleChangesShareAWrite(t *testing.T) {
	set := entry.Part{Part: wire.Part{Do: wire.DoStore, DB: 1, Key: []byte("k")}}
	flush := entry.Part{Part: wire.Part{Do: wire.DoEmpty, DB: 1}}
	for name, c := range map[string]struct {
		parts []entry.Part
		want  error
	}{
		"one record":  {[]entry.Part{set}, nil},
		"two records": {[]entry.Part{set, set}, wire.Corrupt},
		"a flush":     {[]entry.Part{flush}, wire.Corrupt},
	} {
		op := entry.Op{Kind: entry.Change}
		for i := range c.parts {
			op.Data = entry.AppendPart(op.Data, &c.parts[i])
		}
		alone := entry.AppendOp(nil, &op)
		if _, err := parseWrite(alone); err != nil {
			t.Errorf("%s, alone: %v", name, err)
		}
		if _, err := parseWrite(entry.AppendOp(alone, &op)); err != c.want {
			t.Errorf("%s, twice: got %v, want %v", name, err, c.want)
		}
	}
}
