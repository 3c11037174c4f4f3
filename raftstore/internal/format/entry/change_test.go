package entry

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

func appendParts(parts ...Part) (b []byte) {
	for i := range parts {
		b = AppendPart(b, &parts[i])
	}
	return b
}

var (
	emptying = Part{Part: wire.Part{Do: wire.DoEmpty, DB: 15, Key: []byte{}}}
	checking = Part{Part: wire.Part{Key: []byte("a"), If: wire.Condition{If: wire.IfVersion, Version: 1<<64 - 1}}}
	sealed   = Part{Sealed: true, Reseal: true, Part: wire.Part{Do: wire.DoStore, DB: 7, Key: make([]byte, wire.MaxKey),
		Record: wire.Record{Type: wire.TypeList, Flags: 1<<32 - 1, KeepExpiry: true, Timeout: time.Hour,
			Value: make([]byte, wire.MaxLongValue+seal.Overhead)}}}
	erasing = Part{Part: wire.Part{Do: wire.DoErase, Key: []byte("b"), If: wire.Condition{If: wire.IfPresent}}}

	someParts = appendParts(emptying, checking, sealed, erasing)
)

func TestParts(t *testing.T) {
	b := someParts
	for i, want := range []Part{emptying, checking, sealed, erasing} {
		got, rest, err := NextPart(b)
		if b = rest; err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("part %d: %v, %+v", i, err, got.Do)
		}
	}
	if len(b) > 0 {
		t.Errorf("%d bytes are left", len(b))
	}
}

func TestMalformedChanges(t *testing.T) {
	plain := sealed
	plain.Sealed = false
	unknown := checking
	unknown.Type = wire.TypeStream + 1
	longKey := erasing
	longKey.Key = make([]byte, wire.MaxWideKey+1)
	for name, parts := range map[string][]byte{
		"none":              nil,
		"cut off":           appendParts(erasing, checking)[:7],
		"too many":          appendParts(slices.Repeat([]Part{checking}, wire.MaxWideParts+1)...),
		"emptied twice":     appendParts(emptying, emptying),
		"emptied late":      appendParts(checking, emptying),
		"too large a value": appendParts(plain),
		"unknown type":      appendParts(unknown),
		"key too long":      appendParts(longKey),
	} {
		op := Op{Kind: Change, Identity: Identity{1, 2, 1}, Data: parts}
		if _, _, err := decode(build(Header{}, op)); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: %v", name, err)
		}
	}
	most := Op{Kind: Change, Data: appendParts(slices.Repeat([]Part{checking}, wire.MaxParts)...)}
	testutil.OK(t, Check(build(Header{}, most)))
}

func TestStoresAndPlain(t *testing.T) {
	clear := sealed
	clear.Sealed, clear.Value = false, []byte("secret")
	for _, x := range []struct {
		parts         []Part
		stores, plain bool
	}{
		{[]Part{emptying, checking, erasing}, false, false},
		{[]Part{checking, sealed}, true, false},
		{[]Part{checking, clear, erasing}, true, true},
	} {
		op := Op{Kind: Change, Data: appendParts(x.parts...)}
		if op.Stores() != x.stores || op.Plain() != x.plain {
			t.Errorf("%d parts: stores %v, in the clear %v", len(x.parts), op.Stores(), op.Plain())
		}
	}
}
