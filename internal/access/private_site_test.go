package access_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A platform is a site that hosts several applications, which connect to a follower and to two proxies.
type platform struct {
	*site
	// entrances holds the follower, a proxy with no rights of its own, and a proxy with another rule that knows only a
	// follower.
	entrances []*endpoint
}

// onPlatform runs test in a bubble, on a new platform without applications.
func onPlatform(t *testing.T, test func(t *testing.T, p platform)) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSite(t, 2)
		s.Change(func(p *access.Policy) {
			p.Rules, p.DefaultNone = map[string]access.Rule{"root": {All: true}}, true
		})
		follower := s.Followers()[0]
		second := access.Rule{Write: access.Grant{Sessions: true, Databases: []int{15}}, Serves: []string{"*"}}
		test(t, platform{s, []*endpoint{s.direct("root", follower), s.sharedProxy("proxy1", servesAll),
			s.sharedProxy("proxy2", second, follower)}})
	})
}

// privateRule returns a rule with private channels, which also allows the database db and the shared channel prefixes.
func privateRule(db int, shared ...string) access.Rule {
	return access.Rule{Write: access.Grant{Databases: []int{db}, Channels: shared}, PrivateChannels: true}
}

// sharesAll is a rule that allows all channels that are not private.
var sharesAll = access.Rule{Write: access.Grant{Databases: []int{9}, Channels: []string{""}}}

// A tenant holds the endpoints at which the clients of one application connect.
type tenant []*endpoint

// add gives name the rule and a password, and returns its endpoints at all entrances.
func (p platform) add(name string, rule access.Rule) tenant {
	p.Allow(name, rule)
	return p.admit(name)
}

// admit is like add, for a name that a rule already covers.
func (p platform) admit(name string) (all tenant) {
	for _, e := range p.entrances {
		all = append(all, e.withPassword(name))
	}
	return all
}

// subscribe opens one connection per endpoint and command. Each command has one channel or pattern.
func (a tenant) subscribe(commands ...string) (all []redisConn) {
	for _, e := range a {
		for _, command := range commands {
			all = append(all, e.Connect(command))
		}
	}
	return all
}

// must sends the commands at each endpoint, and fails the test unless all succeed.
func (a tenant) must(commands ...string) {
	a[0].s.T.Helper()
	for _, e := range a {
		e.Connect(commands...).Close()
	}
}

// want checks the reply to command at each endpoint.
func (a tenant) want(command, want string) {
	a[0].s.T.Helper()
	for _, e := range a {
		c := e.Connect()
		c.Want(command, want)
		c.Close()
	}
}

// pending returns the channels and contents of the messages that have arrived on c, followed by closed if c is closed.
func pending(c redisConn) (messages []string) {
	for {
		switch got := c.Arrived(); {
		case got == silence:
			return messages
		case fronttest.Failed(got):
			return append(messages, got)
		default:
			words := strings.Fields(strings.Trim(got, "[]"))
			messages = append(messages, strings.Join(words[len(words)-2:], " "))
		}
	}
}

// wantMessages lets the messages in flight arrive, and checks that each of subscribers has got exactly those in want.
func wantMessages(t *testing.T, subscribers []redisConn, want ...string) {
	t.Helper()
	synctest.Sleep(time.Second)
	for i, c := range subscribers {
		if got := pending(c); !slices.Equal(got, want) {
			t.Errorf("subscriber %d got %.80q, want %.80q", i, got, want)
		}
	}
}

// each returns message once per endpoint.
func (a tenant) each(message string) []string { return slices.Repeat([]string{message}, len(a)) }
