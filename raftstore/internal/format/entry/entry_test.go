package entry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

func build(h Header, ops ...Op) []byte {
	b := Begin(nil)
	for i := range ops {
		b = AppendOp(b, &ops[i])
	}
	h.Count = len(ops)
	PutHeader(b, h)
	return b
}

// fixChecksum recomputes the checksum of entry b in place, after a test has modified the entry.
func fixChecksum(b []byte) []byte {
	if len(b) >= bytesAt {
		binary.BigEndian.PutUint32(b[sumAt:], sumOf(b))
	}
	return b
}

// decode decodes a whole log entry, as the state machine does.
func decode(b []byte) (h Header, ops []Op, err error) {
	h, rest, err := ParseHeader(b)
	if err != nil {
		return h, nil, err
	}
	for range h.Count {
		var op Op
		if rest, err = NextOp(rest, &op); err != nil {
			return h, nil, err
		}
		ops = append(ops, op)
	}
	return h, ops, End(rest)
}

var samples = []Op{
	{Kind: Add, Identity: Identity{Origin: 1, Counter: 9, Low: 3}, Timeout: 60000, ID: []byte("id"),
		Data: []byte("data")},
	{Kind: Remove, Identity: Identity{Origin: 1<<64 - 1, Counter: 1<<64 - 1, Low: 1<<64 - 1},
		ID: bytes.Repeat([]byte{7}, wire.MaxID)},
	{Kind: Add, Identity: Identity{Origin: 3, Counter: 1<<32 - 1, Low: 0}, ID: []byte("n1"), Data: []byte("instance")},
	{Kind: Add, Identity: Identity{}, Timeout: 1<<32 - 1, ID: []byte{0}, Data: make([]byte, wire.MaxData)},
	{Kind: Session, Identity: Identity{Origin: 4}, ID: []byte{}},
	{Kind: Add, Timeout: 1, ID: []byte{1}, Data: make([]byte, wire.MaxData+seal.Overhead), Sealed: true},
	{Kind: Store, Timeout: 1 << 40, ID: make([]byte, wire.MaxKey), Data: make([]byte, wire.MaxValue+seal.Overhead),
		Sealed: true, Flags: 1<<32 - 1, If: wire.Condition{If: wire.IfVersion, Version: 1<<64 - 1}},
	{Kind: Store, ID: []byte("key"), Data: []byte{}, If: wire.Condition{If: wire.IfAbsent}, Keep: true},
	{Kind: Store, ID: []byte("key"), Data: []byte{}, If: wire.Condition{If: wire.IfVersion}, Keep: true, Reseal: true},
	{Kind: Erase, ID: []byte("key"), If: wire.Condition{If: wire.IfPresent}},
	{Kind: ClearRecords, Identity: Identity{Origin: 5, Counter: 6, Low: 6}, ID: []byte{}},
	{Kind: ClearSessions, Identity: Identity{Origin: 5, Counter: 7, Low: 6}, ID: []byte{}},
	{Kind: Change, Identity: Identity{Origin: 5, Counter: 8, Low: 6}, ID: []byte{}, Data: someParts},
}

func TestRoundTrip(t *testing.T) {
	want := Header{Stamp: LastStamp, Capacity: 1 << 63, Bytes: 1<<63 + 1, Count: len(samples), Version: level.First}
	b := build(want, samples...)
	h, ops, err := decode(b)
	if err != nil || h != want || !reflect.DeepEqual(ops, samples) {
		t.Fatalf("%v, %v, %d operations", err, h, len(ops))
	}
	if got := build(h, ops...); !bytes.Equal(got, b) {
		t.Error("re-encoding the decoded entry gave different bytes")
	}
	h, ops, err = decode(build(Header{Stamp: 1}))
	if err != nil || h != (Header{Stamp: 1, Version: level.First}) || len(ops) != 0 {
		t.Errorf("an empty batch: %v, %v, %d operations", err, h, len(ops))
	}
}

func TestSizeIsEnough(t *testing.T) {
	for _, op := range samples {
		if n := len(AppendOp(nil, &op)); n > Size(len(op.ID), len(op.Data)) {
			t.Errorf("kind %d takes %d bytes, Size says %d", op.Kind, n, Size(len(op.ID), len(op.Data)))
		}
	}
}

// TestDecodedPartsAreCapped checks that appending to a decoded operation's ID or Data cannot overwrite the rest of the
// entry.
func TestDecodedPartsAreCapped(t *testing.T) {
	b := build(Header{}, samples[0], samples[1])
	_, ops, err := decode(b)
	testutil.OK(t, err)
	before := bytes.Clone(b)
	_ = append(ops[0].ID, 0xff)
	_ = append(ops[0].Data, 0xff)
	if !bytes.Equal(b, before) {
		t.Error("appending to a part changed the entry")
	}
}

func TestCutAnywhere(t *testing.T) {
	b := build(Header{Stamp: 5}, samples[0], samples[1], samples[2], samples[4])
	for n := range b {
		if _, _, err := decode(fixChecksum(bytes.Clone(b[:n]))); !errors.Is(err, ErrFormat) {
			t.Fatalf("cut at %d of %d: %v", n, len(b), err)
		}
	}
}

func TestMalformed(t *testing.T) {
	const at = headerSize // offset of the first operation
	for name, change := range map[string]func(b []byte) []byte{
		"version 0":           func(b []byte) []byte { b[0] = 0; return b },
		"version 2":           func(b []byte) []byte { b[0] = 2; return b },
		"one operation more":  func(b []byte) []byte { b[20]++; return b },
		"one operation less":  func(b []byte) []byte { b[20]--; return b },
		"absurd count":        func(b []byte) []byte { b[17] = 0xff; return b },
		"count over the rest": func(b []byte) []byte { b[19] = 1; return b },
		"a byte too many":     func(b []byte) []byte { return append(b, 0) },
		"kind 0":              func(b []byte) []byte { b[at] = 0; return b },
		"kind 11":             func(b []byte) []byte { b[at] = 11; return b },
		"SESSION with an id":  func(b []byte) []byte { b[at] = 3; return b },
		"waits for too many":  func(b []byte) []byte { b[at+17] = 0xff; return b },
		"id of 0":             func(b []byte) []byte { b[at+21] = 0; return b },
		"id of 65":            func(b []byte) []byte { b[at+21] = 65; return b },
		"id over the rest":    func(b []byte) []byte { b[at+21] = 64; return b },
		"data of 0":           func(b []byte) []byte { copy(b[at+28:], []byte{0, 0, 0, 0}); return b },
		"data of 32769":       func(b []byte) []byte { copy(b[at+28:], []byte{0, 0, 0x80, 1}); return b },
		"data of 4 GiB":       func(b []byte) []byte { copy(b[at+28:], []byte{255, 255, 255, 255}); return b },
		"data over the rest":  func(b []byte) []byte { b[at+30] = 0x7f; return b },
	} {
		op := Op{Kind: Add, Identity: Identity{1, 2, 1}, Timeout: 1, ID: []byte("id"), Data: []byte("data")}
		b := fixChecksum(change(build(Header{}, op)))
		if _, _, err := decode(b); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: %v, want ErrFormat", name, err)
		}
	}
	// ParseHeader must reject an operation count that is too high for the entry's length, because callers allocate
	// memory by that count.
	b := build(Header{}, samples[0])
	b[18] = 1
	if h, _, err := ParseHeader(fixChecksum(b)); !errors.Is(err, ErrFormat) {
		t.Errorf("%d operations in %d bytes: %v", h.Count, len(b), err)
	}
}

// TestChangedBit checks that a flipped bit anywhere in a log entry is detected.
func TestChangedBit(t *testing.T) {
	b := build(Header{Stamp: 5, Capacity: 6}, samples[0], samples[1])
	for bit := range 8 * len(b) {
		b[bit/8] ^= 1 << (bit % 8)
		if _, _, err := decode(b); !errors.Is(err, ErrFormat) || intact(b) {
			t.Errorf("bit %d of byte %d is changed: %v, intact: %v", bit%8, bit/8, err, intact(b))
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
	if !intact(b) || intact(b[:bytesAt-1]) || intact(nil) {
		t.Errorf("intact: %v, a part of it: %v, nothing: %v", intact(b), intact(b[:bytesAt-1]), intact(nil))
	}
}

// TestWaitingIsBounded checks the 32-bit field that encodes how far a request's number (Counter) is ahead of the oldest
// pending request (Low). A difference that is too large must saturate instead of wrapping around.
func TestWaitingIsBounded(t *testing.T) {
	op := Op{Kind: Remove, Identity: Identity{Origin: 1, Counter: 1 << 40, Low: 1}, ID: []byte("id")}
	_, ops, err := decode(build(Header{}, op))
	testutil.OK(t, err)
	if waits := ops[0].Counter - ops[0].Low; waits != 1<<32-1 {
		t.Errorf("Counter-Low = %d, want 1<<32-1", waits)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add(build(Header{Stamp: 1, Capacity: 2}, samples...))
	f.Add(build(Header{}))
	f.Add(build(Header{}, samples[1])[:30])
	r := rand.New(rand.NewPCG(1, 1))
	for range 50 {
		b := build(Header{Stamp: r.Uint64()}, samples[0], samples[2])
		b[r.IntN(len(b))] ^= byte(1 << r.IntN(8))
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = fixChecksum(bytes.Clone(b))
		h, ops, err := decode(b)
		if err != nil {
			if !errors.Is(err, ErrFormat) && !errors.Is(err, level.ErrLater) {
				t.Fatalf("got %v, want ErrFormat or ErrLater", err)
			}
			return
		}
		if again := build(h, ops...); h.Version >= level.First && !bytes.Equal(again, b) {
			t.Fatal("re-encoding the decoded entry gave different bytes")
		}
	})
}
