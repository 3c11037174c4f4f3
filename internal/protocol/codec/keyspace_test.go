package codec_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestKeyspacePayloads checks the encoding of READ and SCAN payloads against bytes written out from the specification.
func TestKeyspacePayloads(t *testing.T) {
	there := wire.Record{Type: wire.TypeSet, Version: 9, Timeout: 1500 * time.Millisecond, Flags: 7,
		Value: []byte("abc")}
	out := wire.Record{Version: 9, LeftOut: true, Value: []byte{}}
	read := "\x01\x02" + u64(9) + u64(1500) + "\x00\x00\x00\x07\x00\x00\x00\x03abc" +
		"\x02\x00" + u64(9) + strings.Repeat("\xff", 8) + "\x00\x00\x00\x00\x00\x00\x00\x00" + "\x00"
	var b []byte
	all := []wire.Record{there, out, {}}
	for i := range all {
		b = codec.AppendRead(b, &all[i])
	}
	if string(b) != read {
		t.Errorf("the answer to a READ: %x, want %x", b, read)
	}
	for _, want := range all {
		var got wire.Record
		var err error
		got, b, err = codec.ParseRead(b)
		testutil.OK(t, err)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
	b = codec.AppendScan(nil, 3, 5, 100, []byte("ab"))
	if want := "\x03" + u64(5) + "\x00\x00\x00\x64ab"; string(b) != want {
		t.Errorf("SCAN: %x, want %x", b, want)
	}
	if db, cursor, count, prefix, err := codec.ParseScan(b); db != 3 || cursor != 5 || count != 100 ||
		string(prefix) != "ab" || err != nil {
		t.Errorf("SCAN: %d, %d, %d, %q, %v", db, cursor, count, prefix, err)
	}
	if b = codec.AppendName(nil, 3, "ab"); string(b) != "\x03\x02ab" {
		t.Errorf("a name: %x", b)
	}
}

// FuzzKeyspace checks that the parsers for keyspace and ONCE payloads never panic, and that any input they accept is
// re-encoded to the same bytes.
func FuzzKeyspace(f *testing.F) {
	f.Add([]byte("\x03\x02ab"))
	f.Add(codec.AppendRead(nil, &wire.Record{Version: 9, Timeout: time.Hour, Value: []byte("abc")}))
	f.Add(codec.AppendRead(nil, &wire.Record{Version: 9, LeftOut: true}))
	f.Add(codec.AppendOnce(nil, wire.Identity{Client: 1, Number: 7, Lowest: 5}, codec.OpChange))
	f.Fuzz(func(t *testing.T, b []byte) {
		if db, key, rest, err := codec.ParseName(b); err == nil {
			if again := append(codec.AppendName(nil, db, string(key)), rest...); string(again) != string(b) {
				t.Errorf("%x was read as the name %d %x, %x", b, db, key, rest)
			}
		}
		if r, rest, err := codec.ParseRead(b); err == nil && r.Timeout > 0 && r.Timeout < wire.MaxRecordTimeout {
			if again := append(codec.AppendRead(nil, &r), rest...); string(again) != string(b) {
				t.Errorf("%x was read as %+v, %x", b, r, rest)
			}
		}
		if id, op, rest, err := codec.ParseOnce(b); err == nil {
			if again := append(codec.AppendOnce(nil, id, op), rest...); string(again) != string(b) {
				t.Errorf("%x was read as %+v, %v, %x", b, id, op, rest)
			}
		}
		_, _, _, _, _ = codec.ParseScan(b)
	})
}
