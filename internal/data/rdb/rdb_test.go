package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// payloads holds DUMP replies recorded from Redis 6.2.6 and 7.0.15, each with a description of the expected value. A
// test in package resp also migrates values of all types and sizes between redis-server and distcache.
var payloads = []struct{ payload, value string }{
	{"\x00\xc1\xd2\x04\t\x00\xd0uYm\x10\x04?\\",
		"string 1234"},
	{"\x00\xc3\t.\x01xx\xe0!\x00\x01xx\t\x00h{\x84\xe4\tv\x92\x15",
		"string " + strings.Repeat("x", 46)},
	{"\x0e\x01\x14\x14\x00\x00\x00\x0f\x00\x00\x00\x03\x00\x00\x01a\x03\xf2\x02\xc0,\x01\xff\t\x00f+\fP\xde" +
		"\xee\x96n",
		"list a 1 300"},
	{"\x12\x01\x02\x0f\x0f\x00\x00\x00\x03\x00\x81a\x02\x01\x01\xc1,\x02\xff\n\x00\xc9\x19#\x95\xa7\xba\x06" +
		"\x0f",
		"list a 1 300"},
	{"\v\x0e\x02\x00\x00\x00\x03\x00\x00\x00\xfd\xff\x01\x00\x02\x00\t\x00\x01E\xdf\x15\xe8\x81\xa1\xce",
		"set -3 1 2"},
	{"\x02\x02\x01b\x01a\t\x00\xa5+\xccO\n~<\xd4",
		"set b a"},
	{"\r\xc3\x1c9\x049\x00\x00\x00\x12 \x03\f\x04\x00\x00\x01a\x03\xf2\x02\x01b\x03$x\xe0\x19\x00\x01x\xff\t" +
		"\x00\xa1\xa7IWk*\x85)",
		"hash a=1 b=" + strings.Repeat("x", 36)},
	{"\x10\xc3\x175\x0f5\x00\x00\x00\x04\x00\x81a\x02\x01\x01\x81b\x02\xa4x\xe0\x1a\x00\x01%\xff\n\x00\x96`" +
		"\xfdsd\x84h\xb5",
		"hash a=1 b=" + strings.Repeat("x", 36)},
	{"\f\x18\x18\x00\x00\x00\x12\x00\x00\x00\x04\x00\x00\x01a\x03\xf2\x02\x01b\x03\x032.5\xff\t\x00\x8c\xa5LQ" +
		"\xc0\xe9\xcd\x06",
		"zset 1:a 2.5:b"},
	{"\x11\x14\x14\x00\x00\x00\x04\x00\x81a\x02\x01\x01\x81b\x02\x832.5\x04\xff\n\x00\xd4Ln\xa4\xf6D\xd9\xd7",
		"zset 1:a 2.5:b"},
	{"\x0f\x01\x10\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\xc39>\a>\x00\x00\x00\x18" +
		"\x00\x02\x01@\x00\a\x81f\x02\x00\x01\x02\x01\x00 \x01\x03\x81a\x02\x04@\x12 \n\x0e\x02\x01\x81g\x02\x81b" +
		"\x02\x81h\x02\x81c\x02\b \x0f@\" \n\x02\x04\x01\xff\x02\x03\x01\x01\x01g\x01\x01\x01\x00\x00\x00\x00\x00" +
		"\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\xf1\x19g\xa6\xa2\x01\x00\x00\x01\x01\x01c\xf1\x19g\xa6\xa2" +
		"\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\t\x00\xb1C\xa6O\xff\xd9" +
		"\xe7-",
		"stream 1-1,f,a 3-1,f,c; last 3-1, deleted 0-0, added 2; g last 1-1, read 1, pending 1-1 for c x1"},
	{"\x13\x01\x10\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\xc39>\a>\x00\x00\x00\x18" +
		"\x00\x02\x01@\x00\a\x81f\x02\x00\x01\x02\x01\x00 \x01\x03\x81a\x02\x04@\x12 \n\x0e\x02\x01\x81g\x02\x81b" +
		"\x02\x81h\x02\x81c\x02\b \x0f@\" \n\x02\x04\x01\xff\x02\x03\x01\x01\x01\x02\x01\x03\x01\x01g\x01\x01\x81" +
		"\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\xb7" +
		"\x1bg\xa6\xa2\x01\x00\x00\x01\x01\x01c\xb7\x1bg\xa6\xa2\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01" +
		"\x00\x00\x00\x00\x00\x00\x00\x01\n\x00\x99\xde\x90z\xdf\xc2\xce\xf8",
		"stream 1-1,f,a 3-1,f,c; last 3-1, deleted 2-1, added 3; g last 1-1, read -1, pending 1-1 for c x1"},
}

// describe returns a human-readable form of a stored value, for comparison in tests.
func describe(t *testing.T, kind wire.Type, value []byte) string {
	all := kind.String()
	if kind == wire.TypeString {
		return all + " " + string(value)
	}
	if kind == wire.TypeStream {
		s, err := collection.OpenStream(value)
		testutil.OK(t, err)
		for e := range s.All() {
			all += " " + e.ID.String()
			for text := range e.Texts() {
				all += "," + string(text)
			}
		}
		all += fmt.Sprintf("; last %v, deleted %v, added %d", s.Last, s.Deleted, s.Added)
		for _, g := range s.Groups {
			all += fmt.Sprintf("; %s last %v, read %d", g.Name, g.Last, g.Read)
			for _, p := range g.Pending() {
				all += fmt.Sprintf(", pending %v for %s x%d", p.ID, p.Consumer.Name, p.Times)
			}
		}
		return all
	}
	c, err := collection.Open(kind, value)
	testutil.OK(t, err)
	for _, e := range c.All() {
		switch kind {
		case wire.TypeHash:
			all += fmt.Sprintf(" %s=%s", e.Key, e.Value)
		case wire.TypeSortedSet:
			all += fmt.Sprintf(" %v:%s", e.Score, e.Key)
		default:
			all += " " + string(e.Key)
		}
	}
	return all
}

// TestPayloads checks that Decode returns the expected values for DUMP payloads recorded from Redis.
func TestPayloads(t *testing.T) {
	for _, p := range payloads {
		kind, value, err := Decode([]byte(p.payload), 1000, unlimited)
		if err != nil {
			t.Errorf("decoding %s: %v", p.value, err)
		} else if got := describe(t, kind, value); got != p.value {
			t.Errorf("got %s, want %s", got, p.value)
		}
	}
}

// TestRefused checks that Decode rejects payloads that are corrupt, too new, too large or malformed, each with the
// right error.
func TestRefused(t *testing.T) {
	good := []byte(payloads[1].payload)
	damaged, later := slices.Clone(good), slices.Clone(good)
	damaged[4] ^= 1
	later[len(later)-trailerSize] = newestVersion + 1
	// groups returns the encoding of an empty stream that has the named consumer groups, all without consumers.
	groups := func(names ...string) []byte {
		b := append([]byte{stream7}, "\x00\x00\x00\x00\x00\x00\x00\x00\x00"...)
		for b = append(b, byte(len(names))); len(names) > 0; names = names[1:] {
			b = append(appendText(b, []byte(names[0])), "\x00\x00\x00\x00\x00"...)
		}
		return b
	}
	consumers := append(bytes.TrimSuffix(groups("g"), []byte{0}), "\x02\x01b\x00\x00\x00\x00\x00\x00\x00\x00\x00"+
		"\x01a\x00\x00\x00\x00\x00\x00\x00\x00\x00"...)
	many := append([]byte{ziplistHash, 0xc3, 7, 0x80, 0xff, 0xff, 0xff, 0xff}, "0123456"...)
	for _, test := range []struct {
		name    string
		payload []byte
		want    error
	}{
		{"damaged", damaged, ErrChecksum},
		{"changed version", later, ErrChecksum},
		{"empty payload", nil, ErrChecksum},
		{"too large", good, ErrTooLarge},
		{"compressed from 4 GB", appendTrailer(many), ErrTooLarge},
		{"an empty list", appendTrailer([]byte{plainList, 0}), ErrFormat},
		{"a member twice", appendTrailer([]byte("\x02\x02\x01a\x01a")), ErrFormat},
		{"a field without a value", appendTrailer([]byte("\x10\x0a\x0a\x00\x00\x00\x01\x00\x81a\x02\xff")), ErrFormat},
		{"groups", appendTrailer(groups("a", "b")), nil},
		{"a group twice", appendTrailer(groups("a", "a")), ErrFormat},
		{"groups out of order, which would be slow to insert", appendTrailer(groups("b", "a")), ErrFormat},
		{"consumers out of order", appendTrailer(consumers), ErrFormat},
		{"trailing bytes", appendTrailer([]byte("\x00\x01ab")), ErrFormat},
		{"no such type", appendTrailer([]byte("\x08\x01a")), ErrFormat},
	} {
		if _, _, err := Decode(test.payload, 40, unlimited); !errors.Is(err, test.want) {
			t.Errorf("%s: got error %v, want %v", test.name, err, test.want)
		}
	}
}

// FuzzDecode checks arbitrary payloads that have a valid checksum. Decode must either reject the payload or return a
// value that survives an Encode-Decode round trip.
func FuzzDecode(f *testing.F) {
	for _, p := range payloads {
		f.Add([]byte(p.payload[:len(p.payload)-trailerSize]))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		const maxBytes = 1 << 16
		kind, value, err := Decode(appendTrailer(bytes.Clone(body)), maxBytes, unlimited)
		if err != nil {
			return
		}
		if len(value) > maxBytes {
			t.Fatalf("decoded %d bytes, want at most %d", len(value), maxBytes)
		}
		payload, err := Encode(kind, value)
		testutil.OK(t, err)
		kind2, value2, err := Decode(payload, 4*maxBytes, unlimited)
		if err != nil || kind2 != kind || !bytes.Equal(value2, value) {
			t.Errorf("round trip via %q:\ngot  %v %q, %v\nwant %v %q", payload, kind2, value2, err, kind, value)
		}
	})
}

// TestManyElements checks that decoding a set of 10,000 small members takes at most 10 allocations.
func TestManyElements(t *testing.T) {
	value := collection.Make(wire.TypeSet, nil)
	for i := range 10000 {
		value = collection.Append(value, fmt.Append(nil, "member ", i))
	}
	payload, err := Encode(wire.TypeSet, value)
	testutil.OK(t, err)
	allocs := testing.AllocsPerRun(3, func() {
		_, got, err := Decode(payload, len(value), unlimited)
		testutil.OK(t, err)
		if !bytes.Equal(got, value) {
			t.Error("decoded value differs from the original")
		}
	})
	if allocs > 10 {
		t.Errorf("got %v allocations, want at most 10", allocs)
	}
}

func unlimited(int) error { return nil }
