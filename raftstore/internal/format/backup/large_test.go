package backup

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/wire"
)

// TestLargestItemAfterOthers checks a block that is almost full when the largest possible item is added to it.
func TestLargestItemAfterOthers(t *testing.T) {
	items := []Record{
		{State: true, ID: []byte("k"), Data: make([]byte, blockBytes-100)},
		{State: true, ID: make([]byte, wire.MaxWideKey), Data: make([]byte, wire.MaxLongValue)},
	}
	var b bytes.Buffer
	w, err := NewWriter(&b, Header{})
	if err != nil || w.Add(&items[0]) != nil || w.Add(&items[1]) != nil || w.Close() != nil {
		t.Fatal("cannot write the backup")
	}
	r, err := NewReader(&b)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range items {
		var got Record
		if err := r.Next(&got); err != nil || len(got.ID) != len(want.ID) || len(got.Data) != len(want.Data) {
			t.Fatalf("item %d: a key of %d bytes and a value of %d bytes, %v", i, len(got.ID), len(got.Data), err)
		}
	}
}
