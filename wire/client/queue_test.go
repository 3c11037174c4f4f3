package client

import (
	"fmt"
	"strings"
	"testing"
)

// TestLargeRequestIsNotCopied checks that the writer takes over the buffer of a large request, and that neither the
// call nor the connection keeps a large buffer.
func TestLargeRequestIsNotCopied(t *testing.T) {
	c := &Conn{}
	frames := make([]byte, maxWrite+1)
	large := &call{uid: 1, frames: frames}
	c.queue.add(large)
	c.queue.add(&call{uid: 2, frames: []byte("small")})
	if out := (writeSource{c}).Take(); len(out) != len(frames) || &out[0] != &frames[0] {
		t.Errorf("got %d other bytes, want the request's own buffer", len(out))
	}
	if large.frames != nil || cap(c.out) > maxWrite {
		t.Errorf("the call keeps %d bytes, and the connection %d", cap(large.frames), cap(c.out))
	}
	if out := (writeSource{c}).Take(); string(out) != "small" || c.outstanding != 2 {
		t.Errorf("got %.20q and %d outstanding requests, want the small request and 2", out, c.outstanding)
	}
}

// TestSmallFirst checks that with SmallFirst, writes alternate between small and large requests and keep the order
// within each kind. Without SmallFirst, requests are sent in arrival order.
func TestSmallFirst(t *testing.T) {
	for apart, want := range map[bool]string{
		true:  "small 3, small 4, small 5; large 0; small 6; large 1; large 2; ",
		false: "large 0; large 1; large 2; small 3, small 4, small 5, small 6; ",
	} {
		c := &Conn{queue: queue{smallFirst: apart}, pending: make(map[uint32]*call)}
		add := func(what string, from, to uint32, size int) {
			for uid := from; uid <= to; uid++ {
				k := &call{uid: uid, frames: []byte(strings.Repeat(what[:1], size))}
				c.queue.add(k)
			}
		}
		add("large", 0, 2, maxWrite)
		add("small", 3, 5, 100)
		got := ""
		for n := 0; ; n++ {
			if apart && n == 1 || !apart && n == 3 {
				add("small", 6, 6, 100)
			}
			out := writeSource{c}.Take()
			if out == nil {
				break
			}
			var all []string
			for _, w := range c.batch {
				kind := map[byte]string{'l': "large", 's': "small"}[out[w.start]]
				all = append(all, fmt.Sprintf("%s %d", kind, w.uid))
			}
			got += strings.Join(all, ", ") + "; "
		}
		if got != want {
			t.Errorf("apart: %v: %s\nwant %s", apart, got, want)
		}
	}
}
