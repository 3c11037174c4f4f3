package access_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
)

// checksPasswords is a rule for a shared proxy that release 0.18.0 may have stored.
var checksPasswords = access.Rule{Write: access.Grant{Sessions: true, Databases: []int{0, 1, 9},
	Channels: []string{""}}, CheckPasswords: true}

// privateShop is a rule for the shop with private channels.
var privateShop = access.Rule{Write: access.Grant{Databases: []int{0, 1}}, PrivateChannels: true}

// wantConflict checks that the policy refuses rule for pattern with a message and a hint that contain all of texts.
// Without texts, the policy must accept the rule.
func (s *site) wantConflict(pattern string, rule access.Rule, texts ...string) {
	s.T.Helper()
	p, err := s.Leader().AccessGuard().Policy(s.Context())
	testutil.OK(s.T, err)
	err = p.CheckRule(pattern, &rule)
	conflict, isConflict := errors.AsType[*access.Conflict](err)
	if isConflict != (len(texts) > 0) || !isConflict && err != nil {
		s.T.Fatalf("the rule %s %v: got %v, want a conflict with %q", pattern, rule.Flags(), err, texts)
	}
	for _, text := range texts {
		if got := conflict.Message + "\n" + conflict.Hint; !strings.Contains(got, text) {
			s.T.Errorf("the conflict lacks %q: %s", text, got)
		}
	}
}

func TestStoredRuleWithCheckPasswordsKeepsItsRights(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.allowProxies(checksPasswords)
		for _, e := range s.proxies() {
			e.withPassword("shop").Connect("SET k v", incrScript, "PUBLISH shop:a m")
			e.withPassword("blog").Connect("SELECT 3").Want("GET k", noPerm)
			e.Connect().Want("GET k", "v")
			e.Connect("SELECT 3").Want("GET k", noPerm)
		}
	})
}

func TestPrivateChannelsWaitForAProxyWithCheckPasswords(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.setPasswords("shop", passwordOf("shop"))
		for _, e := range s.proxies() {
			s.Allow(e.Name, checksPasswords)
			s.wantConflict("shop", privateShop, "the messages of shop would stop at the proxy "+e.Name,
				"with -serves")
			s.Allow(e.Name, serving("*"))
			s.wantConflict("shop", privateShop)
		}
	})
}
