package resp_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
)

func ruleWith(databases ...int) access.Rule {
	return access.Rule{Write: access.Grant{Databases: databases}}
}

func TestSlowLogOmitsAnEarlierOwnerOfTheName(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		s.Direct("root").Connect("CONFIG SET slowlog-log-slower-than 0")
		seesEntry := func() bool {
			synctest.Sleep(time.Second)
			return strings.Contains(s.Direct("wiki").Connect().Do("SLOWLOG GET -1"), "HLEN")
		}
		s.Allow("wiki", ruleWith(7))
		s.Direct("wiki").Connect("SELECT 7", "HLEN k")
		s.Allow("wiki", ruleWith(7, 8))
		if !seesEntry() {
			t.Error("a change of the rule has hidden the owner's entry")
		}
		s.Change(func(p *access.Policy) { delete(p.Rules, "wiki") })
		s.Allow("wiki", ruleWith(7))
		if seesEntry() {
			t.Error("the new owner sees the earlier owner's entry")
		}
	})
}

func TestNoPermBlamesTheURLOnlyInDatabase0(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		blog := testsite.StartWithRules(t, 1).Direct("blog")
		for _, c := range []struct {
			db, command, cause string
			blamesURL          bool
		}{
			{"0", "GET k", "this command;", true},
			{"9", "GET k", "this command;", false},
			{"0", "CONFIG RESETSTAT", "this command, which concerns other clients too;", false},
			{"0", "FUNCTION FLUSH", "loading or deleting functions", false},
			{"3", "FUNCTION FLUSH", "loading or deleting functions", false},
			{"3", "EVAL redis.call('SELECT',0)redis.call('GET','k') 0", "with SELECT", false},
			{"3", "EVAL redis.call('SELECT',9)redis.call('SET','k','v') 0", "with SELECT", false},
		} {
			got := blog.Connect("SELECT " + c.db).Do(c.command)
			hasCause := strings.HasPrefix(got, fronttest.NoPerm) && strings.Contains(got, c.cause)
			if !hasCause || strings.Contains(got, "URL") != c.blamesURL {
				t.Errorf("%s in database %s: got %s", c.command, c.db, got)
			}
		}
	})
}
