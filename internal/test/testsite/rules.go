package testsite

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// StandardRules returns the access rules of most tests. The clients "shop" and "blog" stand for two applications.
func StandardRules() map[string]access.Rule {
	blog := access.Grant{Databases: []int{3}, Channels: []string{"blog:"}, Tickets: []string{"blog"}}
	return map[string]access.Rule{
		"root": {All: true},
		"shop": {Write: access.Grant{Sessions: true, Databases: []int{0, 1}, Channels: []string{"shop:"},
			Tickets: []string{"shop"}}},
		"blog*":  {Write: blog},
		"reader": {Read: blog},
		"viewer": {Read: access.Grant{Sessions: true, Databases: []int{0}}},
	}
}

// StartWithRules is [Start], followed by [Site.SetStandardRules].
func StartWithRules(t *testing.T, n int, change ...func(*raftstore.Config)) *Site {
	s := Start(t, n, change...)
	s.SetStandardRules()
	return s
}

// SetStandardRules gives the cluster the [StandardRules], under which a client without a rule may do nothing.
func (s *Site) SetStandardRules() {
	s.T.Helper()
	s.Change(func(p *access.Policy) { p.Rules, p.DefaultNone = StandardRules(), true })
}

// Change edits the access rules, and then waits for one second, the time within which a change must take effect.
func (s *Site) Change(edit func(*access.Policy)) {
	s.T.Helper()
	_, err := s.Leader().AccessGuard().Change(s.Context(), func(p *access.Policy) error {
		edit(p)
		return nil
	})
	testutil.OK(s.T, err)
	synctest.Sleep(time.Second)
}

// Allow replaces the rule for the names that match pattern.
func (s *Site) Allow(pattern string, rule access.Rule) {
	s.T.Helper()
	s.Change(func(p *access.Policy) { p.Rules[pattern] = rule })
}
