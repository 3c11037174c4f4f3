package access_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
)

// This file tests the text of the reply -NOPERM.

const (
	notAllowed = noPerm + " the cluster's access rules do not allow "
	seeTheLog  = "; the log of the node or proxy says what the client lacks"
)

func TestNoPermNamesTheClientsDatabases(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		const hint = " (a URL without a number selects database 0)"
		p.add("neighbor", privateRule(7))
		shop := p.add("shop", privateRule(1))
		for _, c := range []struct {
			write, read []int
			want        string
		}{
			{[]int{3, 1, 2}, nil, "may use databases 1, 2, 3" + hint},
			{[]int{1}, []int{1, 40}, "may use database 1 and may read database 40" + hint},
			{nil, []int{0}, "may read database 0"},
			{nil, nil, "has no database"},
		} {
			p.Allow("shop", access.Rule{Write: access.Grant{Databases: c.write}, Read: access.Grant{Databases: c.read},
				PrivateChannels: true})
			for _, command := range []string{"SET k v", "INCR k", "BLPOP k 0", "EVAL " + setScript + " 0"} {
				shop.want(command, notAllowed+"this command; this client "+c.want+seeTheLog)
			}
		}
		// A proxy without passwords does not know its rule.
		p.proxied("shop").Connect().Want("GET k", notAllowed+"this command"+seeTheLog)
	})
}

func TestNoPermNamesTheChannel(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		blog, machine := p.add("blog", databases(3)), tenant{p.proxied("blog")}
		const refused = notAllowed + `the channel "celeryev"`
		for _, command := range []string{"PUBLISH celeryev m", "SPUBLISH celeryev m", "SUBSCRIBE celeryev"} {
			append(machine, blog...).want(command, refused+";")
		}
		for _, command := range []string{"SUBSCRIBE blog:a celeryev", "PUBSUB NUMSUB blog:a celeryev",
			"EVAL redis.call('PUBLISH','celeryev','m') 0"} {
			blog.want(command, refused+"; this client may use database 3")
		}
		machine.want("SUBSCRIBE celeryev blog:a", refused+", or another of the 2 in this command")
		for _, e := range blog {
			e.Connect("MULTI", "PUBLISH blog:a m", "PUBLISH celeryev m").Want("EXEC", refused)

			// A name can neither break the reply's line nor make it long.
			c := e.Connect()
			if err := c.Conn.Send([]string{"PUBLISH", "a\r\n+OK" + strings.Repeat("x", 1000), "m"}); err != nil {
				t.Fatal(err)
			}
			expect(t, "PUBLISH", c.Receive(), notAllowed+`the channel "a\r\n+OK`+strings.Repeat("x", 58)+`"...;`)
		}
	})
}

// TestRefusedNameStaysListedDuringTheWarning checks the list to which the warning of "dc_admin check" refers.
func TestRefusedNameStaysListedDuringTheWarning(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		c := s.Direct("blog").Connect()
		c.Want("GET k", noPerm)
		c.Close()
		guard := access.GuardOf(s.Leader().Store)
		synctest.Sleep(symptom.Window - time.Second)
		if list := guard.LocalUsage(); len(list) != 1 || list[0].LastRefusal == "" {
			t.Errorf("during the warning, the clients are %+v", list)
		}
		synctest.Sleep(2 * time.Second)
		if list := guard.LocalUsage(); len(list) != 0 {
			t.Errorf("after the warning, the clients are %+v", list)
		}
	})
}
