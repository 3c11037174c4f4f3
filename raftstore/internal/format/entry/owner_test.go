package entry

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/wire"
)

func TestOperationOfAClient(t *testing.T) {
	for _, owner := range []string{"", strings.Repeat("n", wire.MaxID)} {
		op := Op{Kind: Store, Sealed: true, ID: []byte("k"), Data: []byte("value"), Rules: 1 << 50, Owner: owner}
		b := AppendOp(nil, &op)
		var got Op
		if rest, err := NextOp(b, &got); err != nil || len(rest) > 0 || got.Kind != Store || !got.Sealed ||
			got.Rules != op.Rules || got.Owner != owner || string(got.Data) != "value" {
			t.Errorf("decoded %+v: %v", got, err)
		}
		if limit := Size(len(op.ID), len(op.Data)) + len(owner); len(b) > limit {
			t.Errorf("the operation has %d bytes, but its bound is %d", len(b), limit)
		}
		for n := range b {
			if _, err := NextOp(b[:n], &got); err == nil {
				t.Errorf("the first %d bytes were accepted", n)
			}
		}
	}
	long := Op{Kind: Session, Rules: 1, Owner: strings.Repeat("n", wire.MaxID+1)}
	if _, err := NextOp(AppendOp(nil, &long), new(Op)); err == nil {
		t.Error("an owner that is longer than any name was accepted")
	}
}
