package rdb

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
)

// versioned completes a payload with the given RDB version and a checksum.
func versioned(version uint16, body string) []byte {
	b := binary.LittleEndian.AppendUint16([]byte(body), version)
	return binary.LittleEndian.AppendUint64(b, checksum(b))
}

// TestLaterVersions checks that Decode reads the payloads of Redis 7.4, Redis 8.8 and Valkey 9, and names the features
// that it cannot represent.
func TestLaterVersions(t *testing.T) {
	const (
		when  = "\xfeWW\xb2\xa2\x01\x00\x00"
		never = "\xff\xff\xff\xff\xff\xff\xff\xff"
		id    = "\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01"
		// stream is a stream with one entry, which is pending in a group, up to the consumer's list of pending entries.
		stream = "\x01\x10" + id + "\x1d\x1d\x00\x00\x00\n\x00\x01\x01\x00\x01\x01\x01\x81f\x02\x00\x01\x02\x01" +
			"\x00\x01\x00\x01\x81v\x02\x04\x01\xff\x01\x01\x01\x01\x01\x00\x00\x01\x01\x01g\x01\x01\x01\x01" +
			id + when + "\x01\x01\x01c" + when + when
		noProducers = "@d@d\x00\x00\x00"
		described   = "stream 1-1,f,v; last 1-1, deleted 0-0, added 1; g last 1-1, read 1, pending 1-1 for c x1"
	)
	for _, test := range []struct {
		version uint16
		body    string
		want    any // a description of the value, or an error
	}{
		{14, "\x00\x01a", "string a"},
		{80, "\x00\x01a", "string a"},
		{15, "\x00\x01a", "string a"},
		{15, "\x1d\x01a", UnsupportedError("a new encoding of RDB version 15")},
		{15, "\x00\x01amore", UnsupportedError("a new encoding of RDB version 15")},
		{15, "\x1c\x01\x00\x00\x03\x01x", errArray},
		{81, "\x16\x01\x01a\x01b" + never, "hash a=b"},
		{81, "\x18" + when + "\x01\x00\x01a\x01b", UnsupportedError("a new encoding of RDB version 81")},
		{81, "\x1a" + stream + "\x01" + id + noProducers, UnsupportedError("a new encoding of RDB version 81")},
		{12, "\x19" + when + "\x0f\x0f\x00\x00\x00\x03\x00\x81a\x02\x81b\x02\x00\x01\xff", "hash a=b"},
		{12, "\x19" + when + "\x0d\x0d\x00\x00\x00\x02\x00\x81a\x02\x81b\x02\xff", ErrFormat},
		{14, "\x19" + when + "\x17\x17\x00\x00\x00\x03\x00\x81a\x02\x81b\x02\xf4" + when + "\t\xff", errFieldExpiry},
		{12, "\x18" + when + "\x01\x00\x01a\x01b", "hash a=b"},
		{14, "\x18" + when + "\x02\x00\x01a\x01b\x01\x01c\x01d", errFieldExpiry},
		{80, "\x16\x01\x01a\x01b" + never, "hash a=b"},
		{80, "\x16\x02\x01a\x01b" + never + "\x01c\x01d" + when, errFieldExpiry},
		{12, "\x16\x01\x01a\x01b" + never, ErrFormat},
		{80, "\x18" + when + "\x01\x00\x01a\x01b", ErrFormat},
		{80, "\x15" + stream + "\x01" + id, described},
		{13, "\x1a" + stream + "\x01" + id + noProducers, described},
		{14, "\x1b" + stream + "\x01" + id + "\x00" + noProducers, described},
		{14, "\x1b" + stream + "\x00\x01" + id + noProducers, errReleased},
		{14, "\x1b" + stream + "\x01" + id + "\x00@d@d\x01\x01p\x01\x01i\x01\x01\x01\x00", errIdempotent},
		{14, "\x1c\x01\x00\x00\x03\x01x", errArray},
		{14, "\x07\x81\xbd\xe7-\xa2\xbb\x1e\xb4\x00\x00", errModule},
	} {
		kind, value, err := Decode(versioned(test.version, test.body), 1000, unlimited)
		var got any = err
		if err == nil {
			got = describe(t, kind, value)
		}
		if got != test.want {
			t.Errorf("version %d, %q: got %v, want %v", test.version, test.body, got, test.want)
		}
	}
}

// TestBacklen checks that Decode accepts both forms of a listpack entry's length suffix, and no other suffix.
func TestBacklen(t *testing.T) {
	for _, test := range []struct {
		size    int
		backlen string
		want    error
	}{
		{127, "\x7f", nil}, {128, "\x01\x80", nil}, {16382, "\x7f\xfe", nil}, {16384, "\x01\x80\x80", nil},
		{16383, "\x7f\xff", nil}, {16383, "\x00\xff\xff", nil},
		{2097151, "\x7f\xff\xff", nil}, {2097151, "\x00\xff\xff\xff", nil},
		{127, "\x7e", ErrFormat}, {127, "\x00\xff", ErrFormat}, {16383, "\x7f\xfe", ErrFormat},
		{16383, "\x00\xff\xfe", ErrFormat}, {16384, "\x00\x80\x80", ErrFormat},
	} {
		text := strings.Repeat("x", test.size-5)
		entries := binary.LittleEndian.AppendUint32([]byte("\x00\x00\x00\x00\x02\x00\xf0"), uint32(len(text)))
		entries = append(entries, text+test.backlen+"\x81z\x02\xff"...)
		kind, value, err := Decode(appendTrailer(appendText([]byte{quickList7, 1, 2}, entries)), 4<<20, unlimited)
		if !errors.Is(err, test.want) || err == nil && describe(t, kind, value) != "list "+text+" z" {
			t.Errorf("size %d, suffix %q: got error %v and %d bytes, want %v", test.size, test.backlen, err, len(value),
				test.want)
		}
	}
}
