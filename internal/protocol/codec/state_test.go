package codec_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
)

// TestStatePayloads checks the encoding of LOAD, STORE and ERASE payloads against bytes written out from the
// specification.
func TestStatePayloads(t *testing.T) {
	key := []byte("k1")
	rec := wire.Record{Value: []byte("abc"), Flags: 7, Timeout: 1500 * time.Millisecond}
	cond := wire.Condition{If: wire.IfVersion, Version: 9}
	kept := rec
	kept.KeepExpiry = true
	found := rec
	found.Version = 9
	forever := found
	forever.Timeout = 0
	for _, c := range []struct {
		name, want string
		got        []byte
	}{
		{"LOAD", "\x01k1", codec.AppendLoad(nil, key, true)},
		{"LOAD without the value", "\x00k1", codec.AppendLoad(nil, key, false)},
		{"STORE", "\x03" + u64(9) + u64(1500) + "\x00\x00\x00\x07\x02k1abc",
			append(codec.AppendStore(nil, key, &rec, cond), rec.Value...)},
		{"STORE that keeps the expiry", "\x83" + u64(9) + u64(1500) + "\x00\x00\x00\x07\x02k1",
			codec.AppendStore(nil, key, &kept, cond)},
		{"ERASE", "\x03" + u64(9) + "k1", codec.AppendErase(nil, key, cond)},
		{"loaded", "\x00" + u64(9) + u64(1500) + "\x00\x00\x00\x07abc", loadResponse(&found)},
		{"loaded, no expiry", "\x00" + u64(9) + strings.Repeat("\xff", 8) + "\x00\x00\x00\x07abc",
			loadResponse(&forever)},
		{"stored", "\x00" + u64(9), codec.AppendStored(nil, 9)},
	} {
		if string(c.got) != c.want {
			t.Errorf("%s: %x, want %x", c.name, c.got, c.want)
		}
	}

	if k, value, err := codec.ParseLoad(codec.AppendLoad(nil, key, true)); string(k) != "k1" || !value || err != nil {
		t.Errorf("LOAD: %q, %v, %v", k, value, err)
	}
	k, r, c, err := codec.ParseStore(append(codec.AppendStore(nil, key, &rec, cond), rec.Value...))
	if string(k) != "k1" || !reflect.DeepEqual(r, rec) || c != cond || err != nil {
		t.Errorf("STORE: %q, %+v, %+v, %v", k, r, c, err)
	}
	if k, c, err := codec.ParseErase(codec.AppendErase(nil, key, cond)); string(k) != "k1" || c != cond || err != nil {
		t.Errorf("ERASE: %q, %+v, %v", k, c, err)
	}
	for _, want := range []wire.Record{found, forever} {
		if r, err := codec.ParseLoaded(loadResponse(&want)); !reflect.DeepEqual(r, want) || err != nil {
			t.Errorf("loaded: %+v, %v, want %+v", r, err, want)
		}
	}
	if v, err := codec.ParseStored(codec.AppendStored(nil, 9)); v != 9 || err != nil {
		t.Errorf("stored: %d, %v", v, err)
	}
}

func loadResponse(r *wire.Record) []byte { return append(codec.AppendLoaded(nil, r), r.Value...) }

func u64(x uint64) string { return string(binary.BigEndian.AppendUint64(nil, x)) }

func TestStateRefused(t *testing.T) {
	store := func(key string, r wire.Record) []byte {
		return append(codec.AppendStore(nil, []byte(key), &r, wire.Condition{}), r.Value...)
	}
	parseStore := func(b []byte) error { _, _, _, err := codec.ParseStore(b); return err }
	parseLoad := func(b []byte) error { _, _, err := codec.ParseLoad(b); return err }
	parseErase := func(b []byte) error { _, _, err := codec.ParseErase(b); return err }
	long := strings.Repeat("k", wire.MaxKey+1)
	for _, c := range []struct {
		name  string
		parse func([]byte) error
		b     []byte
		want  error
	}{
		{"nothing", parseStore, nil, framing.ErrState},
		{"an unknown condition", parseStore, append([]byte{4}, store("k", wire.Record{})[1:]...), framing.ErrState},
		{"a key longer than the payload", parseStore, append(store("", wire.Record{})[:21], 9, 'k'), framing.ErrState},
		{"no key", parseStore, store("", wire.Record{}), wire.IDRange},
		{"a long key", parseStore, store(long, wire.Record{}), wire.IDRange},
		{"a long timeout", parseStore, store("k", wire.Record{Timeout: wire.MaxRecordTimeout + 1}), wire.TimeoutRange},
		{"a long value", parseStore, store("k", wire.Record{Value: make([]byte, wire.MaxValue+1)}), wire.DataRange},
		{"the longest value", parseStore, store("k", wire.Record{Value: make([]byte, wire.MaxValue)}), nil},
		{"nothing", parseLoad, nil, framing.ErrState},
		{"an unknown what", parseLoad, []byte("\x02k"), framing.ErrState},
		{"no key", parseLoad, []byte{1}, wire.IDRange},
		{"nothing", parseErase, nil, framing.ErrState},
		{"a long key", parseErase, codec.AppendErase(nil, []byte(long), wire.Condition{}), wire.IDRange},
	} {
		if err := c.parse(c.b); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
	if _, err := codec.ParseLoaded(nil); err != wire.Disconnected {
		t.Errorf("an empty answer: %v", err)
	}
	if _, err := codec.ParseStored([]byte{byte(wire.OtherVersion)}); err != wire.OtherVersion {
		t.Errorf("another version: %v", err)
	}
}

// TestStateMessages checks a connection that allows both session and record operations. Each of the two classes must
// have its own payload limit, and the frames of one message must not mix classes.
func TestStateMessages(t *testing.T) {
	large := wire.Message{UID: 1, Op: codec.OpStore,
		Payload: bytes.Repeat([]byte{'v'}, framing.MaxStatePayload)}
	rules := wire.Requests.WithState()
	var m wire.Message
	b := wire.AppendMessage(nil, &large)
	if taken, err := rules.Parse(&m, b); taken != len(b) || err != nil || !reflect.DeepEqual(m, large) {
		t.Errorf("%d of %d bytes taken, %v", taken, len(b), err)
	}
	r := wire.NewReader(bytes.NewReader(wire.AppendMessage(nil, &large)), rules)
	if err := r.Read(&m); err != nil || !reflect.DeepEqual(m, large) {
		t.Errorf("Read: %v", err)
	}
	large.Payload = large.Payload[:1]
	if _, err := wire.Requests.Parse(&m, wire.AppendMessage(nil, &large)); err != framing.ErrClass {
		t.Errorf("without shared state: %v", err)
	}
	session := wire.Message{Op: wire.OpAdd, Payload: make([]byte, wire.MaxPayload+1)}
	if _, err := rules.Parse(&m, wire.AppendMessage(nil, &session)); err != framing.ErrTooLong {
		t.Errorf("an ADD that is too long: %v", err)
	}
	first := wire.AppendMessage(nil, &wire.Message{Payload: make([]byte, framing.MaxFrameData+1)})
	first[framing.HeaderSize+framing.MaxFrameData+9] = byte(wire.ClassState)
	if _, err := rules.Parse(&m, first); err != framing.ErrMixed {
		t.Errorf("a message of two classes: %v", err)
	}
}
