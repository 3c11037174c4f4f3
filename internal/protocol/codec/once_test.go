package codec_test

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

func TestOnce(t *testing.T) {
	id := wire.Identity{Client: 1, Number: 7, Lowest: 5}
	b := append(codec.AppendOnce(nil, id, codec.OpErase), "rest"...)
	if want := u64(1) + u64(7) + "\x00\x00\x00\x02\x01\x02rest"; string(b) != want {
		t.Errorf("ONCE: %x, want %x", b, want)
	}
	got, op, rest, err := codec.ParseOnce(b)
	if got != id || op != codec.OpErase || string(rest) != "rest" || err != nil {
		t.Errorf("ONCE: %+v, %v, %q, %v", got, op, rest, err)
	}
	for name, bad := range map[string][]byte{
		"cut off":            b[:codec.OnceOverhead-1],
		"no client":          codec.AppendOnce(nil, wire.Identity{Number: 1, Lowest: 1}, wire.OpAdd),
		"no number":          codec.AppendOnce(nil, wire.Identity{Client: 1}, wire.OpAdd),
		"more than there is": codec.AppendOnce(nil, wire.Identity{Client: 1, Number: 3}, wire.OpAdd),
	} {
		if _, _, _, err := codec.ParseOnce(bad); !errors.Is(err, wire.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
