package snoop

import (
	"testing"

	"github.com/distcache/distcache/wire"
)

func TestMatcher(t *testing.T) {
	var m matcher
	first := &pendingRequest{uid: 1, op: wire.OpGet}
	second := &pendingRequest{uid: 1, op: wire.OpGet}
	other := &pendingRequest{uid: 1, op: wire.OpHave}
	for _, a := range []*pendingRequest{first, other, second} {
		m.request(a)
	}
	for _, want := range []*pendingRequest{first, second, nil} {
		if got := m.take(1, wire.OpGet); got != want {
			t.Errorf("got %p, want %p", got, want)
		}
	}
	if m.take(2, wire.OpHave) != nil || m.take(1, wire.OpHave) != other || m.waiting() != 0 || len(m.open) != 0 {
		t.Error("the HAVE request was mismatched, or requests remain pending")
	}
}

func TestMatcherIsBounded(t *testing.T) {
	for name, uid := range map[string]func(i int) uint32{
		"all different": func(i int) uint32 { return uint32(i) },
		"all the same":  func(int) uint32 { return 7 },
	} {
		var m matcher
		for i := range 2*maxOpen + 10 {
			m.request(&pendingRequest{uid: uid(i), id: sessionID{size: i}})
		}
		if m.waiting() != maxOpen || len(m.open) > maxOpen {
			t.Errorf("%s: %d requests are remembered", name, m.waiting())
		}
		oldest := m.take(uid(maxOpen+10), wire.OpAdd)
		if oldest == nil || oldest.id.size != maxOpen+10 {
			t.Errorf("%s: the oldest is %+v", name, oldest)
		}
	}
}
