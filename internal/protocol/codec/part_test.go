package codec_test

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// randomPart returns a random valid part of a CHANGE request.
func randomPart(r *rand.Rand) wire.Part {
	p := wire.Part{Do: wire.Do(r.IntN(4)), DB: uint8(r.IntN(wire.Databases))}
	if p.Do == wire.DoEmpty {
		p.Key = []byte{}
		return p
	}
	p.Key = randomBytes(r, 1+r.IntN(wire.MaxKey))
	if p.If.If = wire.If(r.IntN(4)); p.If.If == wire.IfVersion {
		p.If.Version = r.Uint64()
	}
	if p.Do == wire.DoStore {
		p.Value = randomBytes(r, r.IntN(100))
		p.Type, p.Flags, p.KeepExpiry = wire.Type(r.IntN(5)), r.Uint32(), r.IntN(2) == 0
		p.Timeout = time.Duration(r.Int64N(int64(wire.MaxRecordTimeout/time.Millisecond))) * time.Millisecond
	}
	return p
}

func TestParts(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var parts []wire.Part
		var b []byte
		for range 1 + r.IntN(5) {
			p := randomPart(r)
			testutil.OK(t, codec.CheckPart(&p))
			parts, b = append(parts, p), codec.AppendPart(b, &p)
		}
		var ends []int
		rest := b
		for _, want := range parts {
			got, after, err := codec.ParsePart(rest, 0)
			testutil.OK(t, err)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, want %+v", got, want)
			}
			ends, rest = append(ends, len(b)-len(after)), after
		}
		if len(rest) > 0 {
			t.Fatalf("%d bytes are left", len(rest))
		}
		// Check that parsing fails if the last part is truncated, at any offset.
		begin := 0
		if len(ends) > 1 {
			begin = ends[len(ends)-2]
		}
		if _, _, err := codec.ParsePart(b[begin:begin+r.IntN(len(b)-begin)], 0); err == nil {
			t.Fatal("a part that is cut off was read")
		}
	}
}

func TestPartsOutOfRange(t *testing.T) {
	key := []byte("k")
	store := func(r wire.Record) wire.Part { return wire.Part{Do: wire.DoStore, Key: key, Record: r} }
	for name, p := range map[string]wire.Part{
		"no such action":          {Do: 4, Key: key},
		"no such database":        {DB: wire.Databases, Key: key},
		"no such type":            store(wire.Record{Type: wire.TypeStream + 1}),
		"no such condition":       {Key: key, If: wire.Condition{If: 4}},
		"no key":                  {Do: wire.DoErase},
		"a database with a key":   {Do: wire.DoEmpty, Key: key},
		"a timeout of 200 years":  store(wire.Record{Timeout: 2 * wire.MaxRecordTimeout}),
		"a value over the bounds": store(wire.Record{Value: make([]byte, wire.MaxLongValue+1)}),
	} {
		if codec.CheckPart(&p) == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func randomBytes(r *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}
