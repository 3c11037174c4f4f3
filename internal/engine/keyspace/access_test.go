package keyspace_test

import (
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestForbiddenTxnReadsNothing checks that a client cannot make a batch prefetch records that the client may not read.
func TestForbiddenTxnReadsNothing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newEngine(t)
		client := clientsWithRules(t, map[string]access.Rule{"blog": {Write: access.Grant{Databases: []int{2}}}})
		txn := onK(incrementK)
		txn.Client = client("blog")
		if err := e.Do(t.Context(), txn); err != wire.Denied || s.reads.Load() > 0 {
			t.Errorf("got %v after %d reads, want a refusal without reads", err, s.reads.Load())
		}
	})
}
