package resp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestClientFlagsNeedTheRightsOfGetAndRestore checks the ACL categories and key patterns of DC.FLAGS and DC.SET.
func TestClientFlagsNeedTheRightsOfGetAndRestore(t *testing.T) {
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
	for _, test := range []struct{ rules, command string }{
		{"~* +@all -@read", "DC.FLAGS k"},
		{"~other +@all", "DC.FLAGS k"},
		{"~* +@read", "DC.SET k 0 v 1"},
		{"~* +@all -@dangerous", "DC.SET k 0 v 1"},
		{"~other +@all", "DC.SET k 0 v 1"},
	} {
		admin.do(strings.Fields("ACL SETUSER u reset on >secret " + test.rules)...)
		user := dialSync(t, addr)
		user.do("AUTH", "u", "secret")
		if got := user.do(strings.Fields(test.command)...); !strings.HasPrefix(got, "-NOPERM") {
			t.Errorf("%s with the rules %s: got %s, want NOPERM", test.command, test.rules, got)
		}
	}
}
