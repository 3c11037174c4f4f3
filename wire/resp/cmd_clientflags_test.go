package resp_test

import (
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestClientFlagsHaveTheCategoriesOfGetAndRestore checks the ACL categories of DC.FLAGS and DC.SET.
func TestClientFlagsHaveTheCategoriesOfGetAndRestore(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		records := store.NewMemory(0)
		t.Cleanup(func() { testutil.OK(t, records.Close()) })
		_, addr := startAt(t, resp.Config{Store: records, AllowFlush: true}, "unix")
		admin := dialSync(t, addr)
		for _, category := range admin.list("ACL", "CAT") {
			names := admin.list("ACL", "CAT", category)
			for ours, model := range map[string]string{"dc.flags": "get", "dc.set": "restore"} {
				if slices.Contains(names, ours) != slices.Contains(names, model) {
					t.Errorf("the category %s has only one of %s and %s", category, ours, model)
				}
			}
		}
	})
}
