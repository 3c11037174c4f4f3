package entry

import (
	"errors"
	"reflect"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

func TestReplace(t *testing.T) {
	record := backup.Record{Expiry: 9, ID: []byte("x"), Data: []byte("data")}
	want := []Op{
		{Kind: Stage, ID: []byte("restore1"), Data: []byte{}},
		{Kind: Stage, ID: []byte("restore1"), Data: record.Append(record.Append(nil))},
		{Kind: Replace, ID: []byte("restore1"), Data: AppendReplace(nil, 2, true)},
	}
	b := build(Header{Stamp: 1}, want...)
	h, ops, err := decode(b)
	if err != nil || !reflect.DeepEqual(ops, want) {
		t.Fatalf("%+v, %+v, %v", h, ops, err)
	}
	if count, discard := ParseReplace(ops[2].Data); count != 2 || !discard {
		t.Errorf("replace with %d, %v", count, discard)
	}
	for _, op := range []Op{
		{Kind: Stage, ID: []byte("r"), Data: want[1].Data[:9]},
		{Kind: Stage, ID: []byte("r"), Data: make([]byte, MaxStage+1)},
		{Kind: Stage, Data: want[1].Data},
		{Kind: Replace, ID: []byte("r"), Data: want[2].Data[:8]},
	} {
		if _, err := NextOp(AppendOp(nil, &op), new(Op)); !errors.Is(err, ErrFormat) {
			t.Errorf("%+v: %v", op, err)
		}
	}
}

// TestNewerVersion checks that an entry in a newer format is reported with level.ErrLater, not as malformed.
func TestNewerVersion(t *testing.T) {
	b := build(Header{})
	b[0] = level.Newest + 1
	if err := Check(fixChecksum(b)); !errors.Is(err, level.ErrLater) || errors.Is(err, ErrFormat) {
		t.Error(err)
	}
}

func TestMaxStage(t *testing.T) {
	if MaxStage < backup.MaxRecord {
		t.Errorf("a record may take %d bytes", backup.MaxRecord)
	}
}
