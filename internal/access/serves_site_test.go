package access_test

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// ownDB is the database that the rule of proxy2 lists.
const ownDB = 15

// A servedSite has a leader, a follower, the standard rules, and two proxies that serve all names.
type servedSite struct {
	*site
	follower *endpoint // its listeners have the name of an unrestricted client
	proxy1   *endpoint // uses the leader, and has no rights of its own
	proxy2   *endpoint // knows only the follower, and may itself use sessions and ownDB
}

// withServedSite runs test in a bubble.
func withServedSite(t *testing.T, test func(t *testing.T, s *servedSite)) {
	testutil.Bubble(t, func(t *testing.T) {
		s := &servedSite{site: newRuledSite(t, 2)}
		follower := s.Followers()[0]
		s.follower = s.direct("root", follower)
		s.proxy1 = s.sharedProxy("proxy1", serving("*"))
		own := access.Grant{Sessions: true, Databases: []int{ownDB}}
		s.proxy2 = s.sharedProxy("proxy2", access.Rule{Write: own, Serves: []string{"*"}}, follower)
		test(t, s)
	})
}

// serving returns the rule of a proxy that serves patterns, and has no rights of its own.
func serving(patterns ...string) access.Rule { return access.Rule{Serves: patterns} }

func (s *servedSite) proxies() []*endpoint { return []*endpoint{s.proxy1, s.proxy2} }

// places returns the follower and the proxies.
func (s *servedSite) places() []*endpoint { return append(s.proxies(), s.follower) }

// allowProxies gives both proxies the same rule.
func (s *servedSite) allowProxies(rule access.Rule) {
	s.T.Helper()
	s.Change(func(p *access.Policy) { p.Rules["proxy1"], p.Rules["proxy2"] = rule, rule })
}

// twin connects to the follower under a proxy's name, as that proxy's twin.
func (s *servedSite) twin(name string) rawConn {
	s.T.Helper()
	c := s.direct(name, s.Followers()[0]).raw()
	c.want(have(codec.TwinRequest), wire.OK)
	return c
}

// An undeclaredConn garbles codec.TwinRequest, like a proxy that does not know it.
type undeclaredConn struct{ net.Conn }

func (c undeclaredConn) Write(b []byte) (int, error) {
	garbled := strings.ToUpper(codec.TwinRequest)
	return c.Conn.Write(bytes.ReplaceAll(b, []byte(codec.TwinRequest), []byte(garbled)))
}

// wantLogged fails the test unless log contains text.
func wantLogged(t *testing.T, log *testutil.Buffer, text string) {
	t.Helper()
	if !strings.Contains(log.String(), text) {
		t.Errorf("the log lacks %q:\n%s", text, log)
	}
}
