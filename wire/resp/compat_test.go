package resp_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestLikeRedis checks that the server gives the replies recorded from redis-server, with and without a password.
func TestLikeRedis(t *testing.T) {
	for name, password := range map[string]string{"commands": "", "password": "secret"} {
		t.Run(name, func(t *testing.T) {
			fronttest.Recorded(t, func(t *testing.T) { likeRedis(t, "testdata/"+name+".txt", password) })
		})
	}
}

func likeRedis(t *testing.T, file, password string) {
	docs, err := os.ReadFile(testutil.SourcePath("docs/reference/differences.md"))
	testutil.OK(t, err)
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	// Test with three kinds of store: in-memory, blocking and asynchronous.
	var ours []fronttest.Partner
	for _, s := range fronttest.Wrap(m) {
		_, addr := startAt(t, resp.Config{Store: s, AllowFlush: true, Password: password}, "unix")
		ours = append(ours, fronttest.Redis(addr, password, false), fronttest.Redis(addr, password, true))
	}
	fronttest.Compare(t, file, string(docs), fronttest.RealRedis(t, password), ours...)
}

// TestCategories checks that each ACL category contains the same commands as in redis-server, among the commands that
// this server supports.
func TestCategories(t *testing.T) {
	our, their := startWithRedis(t)
	ours, theirs := dialSync(t, our), dialSync(t, their)
	list := func(p *syncClient, words ...string) []string {
		return strings.Fields(strings.NewReplacer(`"`, "", "(", " ", ")", "").Replace(p.do(words...)))[1:]
	}
	known := list(ours, "ACL", "CAT", "all")
	for _, category := range list(ours, "ACL", "CAT") {
		want := slices.DeleteFunc(list(theirs, "ACL", "CAT", category), func(name string) bool {
			return !slices.Contains(known, name) || strings.HasSuffix(name, "|help")
		})
		slices.Sort(want)
		got := slices.DeleteFunc(list(ours, "ACL", "CAT", category), func(name string) bool {
			// Ignore the HELP subcommands, and the commands that redis-server 7.0 does not have.
			return strings.HasSuffix(name, "|help") || name == "client|setinfo" || name == "waitaof" ||
				name == "sentinel|failover"
		})
		if !slices.Equal(got, want) {
			t.Errorf("category %s: got\n%s\nwant\n%s", category, got, want)
		}
	}
}
