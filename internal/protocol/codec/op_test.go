package codec_test

import (
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/routing/witness"
	"github.com/distcache/distcache/wire"
)

// TestOperations checks that package wire, which cannot import the constants of the extensions, gives each operation
// the right name and the right size limit.
func TestOperations(t *testing.T) {
	const basic, extended = framing.MaxStatePayload, wire.MaxChange + 64<<10
	rules := wire.Requests.WithState()
	for _, c := range []struct {
		op         wire.Op
		name       string
		maxPayload int
		isWrite    bool
	}{
		{codec.OpLoad, "LOAD", basic, false},
		{codec.OpStore, "STORE", basic, true},
		{codec.OpErase, "ERASE", basic, true},
		{codec.OpClear, "CLEAR", basic, true},
		{codec.OpRead, "READ", extended, false},
		{codec.OpChange, "CHANGE", extended, true},
		{codec.OpScan, "SCAN", extended, false},
		{codec.OpCount, "COUNT", extended, false},
		{codec.OpRegister, "REGISTER", extended, false},
		{codec.OpOnce, "ONCE", extended, false},
		{codec.OpWatch, "WATCH", extended, false},
		{forward.OpExecute, "EXECUTE", extended, true},
		{forward.OpSettle, "SETTLE", extended, true},
		{witness.OpTerm, "TERM", extended, false},
		{witness.OpProven, "PROVEN", extended, false},
		{lease.OpLease, "LEASE", extended, false},
	} {
		if c.op.String() != c.name || codec.IsWrite(c.op) != c.isWrite {
			t.Errorf("%s: got the name %s, and IsWrite = %v", c.name, c.op, codec.IsWrite(c.op))
		}
		if rules.Check(c.op, c.maxPayload) != nil || rules.Check(c.op, c.maxPayload+1) != framing.ErrTooLong {
			t.Errorf("%s is not limited to %d bytes", c.name, c.maxPayload)
		}
	}
	if next := lease.OpLease + 1; next.String() != "UNKNOWN" || rules.Check(next, 0) != framing.ErrOperation {
		t.Errorf("the operation after the last one is known, as %s", next)
	}
}
