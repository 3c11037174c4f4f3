package entry

import (
	"reflect"
	"slices"
	"testing"

	"github.com/distcache/distcache/wire"
)

func TestChangeWithReplies(t *testing.T) {
	replies := []Reply{{Identity{Origin: 1 << 60, Counter: 9, Low: 7}, []byte("first")},
		{Identity{Origin: 2, Counter: 1, Low: 1}, []byte("second")}}
	op := Op{Kind: Change, Rules: 3, Owner: "shop",
		Data:    AppendPart(nil, &Part{Part: wire.Part{Do: wire.DoStore, Key: []byte("k")}}),
		Replies: AppendReply(AppendReply(nil, replies[0]), replies[1])}
	b := AppendOp(nil, &op)
	var got Op
	if rest, err := NextOp(b, &got); err != nil || len(rest) > 0 || got.Kind != Change ||
		!slices.Equal(got.Data, op.Data) || !reflect.DeepEqual(slices.Collect(Replies(got.Replies)), replies) {
		t.Errorf("decoded %+v: %v", got, err)
	}
	if limit := Size(0, len(op.Data)) + len(op.Owner) + len(op.Replies); len(b) > limit {
		t.Errorf("the operation has %d bytes, but its bound is %d", len(b), limit)
	}
	for n := range b {
		if _, err := NextOp(b[:n], &got); err == nil {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
	for name, list := range map[string][]byte{
		"a truncated reply": op.Replies[:len(op.Replies)-1],
		"an empty reply":    AppendReply(nil, Reply{}),
		"a long list":       AppendReply(nil, Reply{Data: make([]byte, MaxReplies)}),
	} {
		op.Replies = list
		if _, err := NextOp(AppendOp(nil, &op), &got); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}
