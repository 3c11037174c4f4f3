package access

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// newIdleGuard returns a Guard without a store, for tests of its accounts. It does not sweep by itself.
func newIdleGuard(t *testing.T) *Guard {
	g := NewGuard(t.Context(), Config{Logger: slog.New(slog.DiscardHandler)})
	g.Close()
	return g
}

// openClient enters a connection of the given name and role into the table of g.
func openClient(g *Guard, name string, role tlsconf.Role) *Client {
	c := &Client{guard: g, identity: identity{name, role}}
	g.open(c, g.latest())
	return c
}

func TestOnlyTwinConnectionsReportOnServedNames(t *testing.T) {
	p := &Policy{Blocked: []string{"blocked"}, Rules: map[string]Rule{"proxy": {Serves: []string{"*"}},
		"root": {All: true}, "shop": {}, "blocked": {}, "machine": {}}}
	for _, name := range []string{"root", "shop", "blocked"} {
		if _, err := p.SetPasswords(name, []string{"the-long-password-of-" + name}); err != nil {
			t.Fatal(err)
		}
	}
	g := newIdleGuard(t)
	proxy := openClient(g, "proxy", tlsconf.Client)
	for name, want := range map[string]bool{"shop": true, "root": false, "blocked": false, "machine": false} {
		if got := proxy.AsTwin().under(p).MayReportOn(name); got != want {
			t.Errorf("a twin connection may report on %s: %t", name, got)
		}
	}
	for _, c := range []*Client{proxy, openClient(g, "machine", tlsconf.Client).AsTwin()} {
		if c.under(p).MayReportOn("shop") {
			t.Errorf("%v may report on the shop", c.identity)
		}
	}
}

func TestMalformedUsageIsNotReportable(t *testing.T) {
	for _, u := range []Usage{{Connections: -1}, {Requests: 1 << 63}, {Refusals: 1 << 63}, {Databases: []int{64}},
		{Databases: []int{-1}}, {LastRefusal: "two\nlines"}, {LastRefusal: strings.Repeat("x", 1000)}} {
		if u.isReportable() {
			t.Errorf("%+v is reportable", u)
		}
	}
	longest := describeChannelAccess(strings.Repeat(strings.Repeat("\x00", 19)+":", 100), Write)
	if u := (Usage{LastRefusal: longest}); !u.isReportable() {
		t.Errorf("the refusal %s is not reportable", longest)
	}
}

func TestNamesThatDoNotFitAreReportedLater(t *testing.T) {
	const names = 50
	g := newIdleGuard(t)
	for i := range names {
		openClient(g, fmt.Sprint("app", i), PasswordRole).CountRequests(2)
	}
	var reports, requests uint64
	for list := g.TakeReport(true, 500); len(list) > 0; list = g.TakeReport(false, 500) {
		reports++
		for _, u := range list {
			requests += u.Requests
		}
	}
	if reports < 2 || requests != 2*names {
		t.Errorf("%d reports have %d requests, want several with %d", reports, requests, 2*names)
	}
}

func TestTotalsHaveABoundedNumberOfLabels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newIdleGuard(t)
		g.cfg.Local = func(context.Context, bool) (wire.Record, error) { return wire.Record{}, wire.NotOK }
		var machines []*Client
		for i := range 2 * maxLabels {
			machines = append(machines, openClient(g, fmt.Sprint("web", i), tlsconf.Client))
			machines[i].CountRequests(1)
		}
		openClient(g, "shop", PasswordRole).CountRequests(7)
		for i := range maxLabels {
			openClient(g, fmt.Sprint("app", i), PasswordRole)
		}
		check := func(when string) {
			totals := g.Totals()
			if len(totals) > maxLabels+2 || totals["shop"].Requests != 7 || totals["web0"].Requests != 1 ||
				totals[otherNames].Requests != 2*maxLabels-maxLabels/2 {
				t.Errorf("%s, there are %d labels: %v", when, len(totals), totals)
			}
		}
		check("with all connections")
		for _, c := range machines {
			c.Close()
		}
		synctest.Sleep(keepAccount)
		g.enforceBlocks()
		check("after the machines have left")

		openClient(g, "blog", PasswordRole).CountRequests(1)
		if got := g.Totals()["blog"]; got.Requests != 1 {
			t.Errorf("a new name does not get the label of one that has left: %+v", got)
		}
	})
}
