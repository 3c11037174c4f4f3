package admin

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

const (
	shopMain      = "shop-main-0123456789abcd"
	shopOld       = "shop-old-0123456789abcde"
	otherPassword = "other-0123456789abcdefgh"
)

// A planInput holds the arguments of newPlan. At first, the request matches the cluster.
type planInput struct {
	ApplyRequest
	clusterState
	policy *access.Policy
}

func application(databases ...int) access.Rule { return access.ApplicationRule(databases) }
func writing(databases ...int) access.Rule {
	return access.Rule{Write: access.Grant{Databases: databases}}
}

// newPlanInput returns a cluster in which the logins and the queue of shop, and the abandoned database 20, hold keys.
func newPlanInput(t *testing.T) *planInput {
	rules := map[string]access.Rule{"shop": application(1, 2, 3), "blog": application(4, 5, 6),
		"proxy*": {Serves: []string{"*"}}, "web-*": writing(7, 8)}
	queue := raftstore.Limit{MaxKeys: 100, Keep: true}
	in := &planInput{policy: &access.Policy{Rules: maps.Clone(rules), DefaultNone: true}, Default: "none", Rules: rules,
		Passwords: map[string][]string{"shop": {shopMain, shopOld}}, Limits: map[int]raftstore.Limit{3: queue},
		databases: raftstore.Databases{{DB: 1, Keys: 10, Bytes: 100}, {DB: 3, Keys: 10, Bytes: 100, Limit: queue},
			{DB: 20, Keys: 1}}}
	testutil.OK(t, in.policy.SetPasswordsOfAll(in.Passwords))
	return in
}

func (in *planInput) plan() (*plan, error) {
	return newPlan(&in.ApplyRequest, in.policy.Clone(), in.clusterState)
}

func (in *planInput) prune(name string) {
	in.Prune = true
	delete(in.Rules, name)
	delete(in.Passwords, name)
}

func (in *planInput) connect(name string) { in.clients = append(in.clients, access.Usage{Name: name}) }

func (in *planInput) login(name string, withOld bool) {
	in.clients = append(in.clients, access.Usage{Name: name, Role: access.PasswordRole, OldPassword: withOld})
}

func (in *planInput) openDefault() { in.policy.DefaultNone, in.Default = false, "all" }

// wantLines checks that each element of got starts with the element of want at the same index.
func wantLines(t *testing.T, name string, got []string, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestApplyRisks(t *testing.T) {
	type input = *planInput
	check := func(name string, edit func(input), want ...string) {
		t.Helper()
		in := newPlanInput(t)
		edit(in)
		pl, err := in.plan()
		testutil.OK(t, err)
		var got []string
		for _, r := range pl.unconfirmed {
			got = append(got, r.name+": "+r.text)
			in.Confirmed = append(in.Confirmed, r.name)
		}
		wantLines(t, name, got, want...)
		if confirmed, _ := in.plan(); !pl.Changed || (pl.Refusal != nil) != (want != nil) || confirmed.Refusal != nil {
			t.Errorf("%s: got %+v, and with a confirmation %+v", name, pl.Applied, confirmed.Applied)
		}
	}
	check("free databases", func(in input) { in.Rules["wiki"] = application(10, 11, 12) })
	check("abandoned keys", func(in input) { in.Rules["wiki"] = application(20, 21, 22) },
		"wiki: gains database 20, which holds 1 key; if they are a former owner's")
	check("an idle queue", func(in input) { in.Rules["tool"] = access.Rule{Read: writing(6).Write} },
		"tool: gains database 6, which belongs to blog")
	check("memcached", func(in input) { in.Rules["wiki"], in.memcached = application(10, 11, 12), []int{11} },
		"wiki: gains database 11, which belongs to a memcached")
	check("a memcached listener's rule", func(in input) { in.Rules["local"], in.memcached = writing(11), []int{11} })
	check("an unrestricted client's database", func(in input) {
		in.openDefault()
		in.Rules["wiki"], in.clients = application(10, 11, 12), []access.Usage{{Databases: []int{12}}}
	}, "wiki: gains database 12, which an unrestricted client")
	check("renumbered", func(in input) { in.Rules["shop"] = application(2, 3, 9) }, "shop: loses database 1")
	check("a split pattern", func(in input) {
		in.prune("web-*")
		in.Rules["web-1"] = writing(7, 8)
		in.connect("web-1")
	})
	check("a shadowed pattern", func(in input) {
		in.Rules["web-1"] = writing(7)
		in.connect("web-1")
		in.connect("web-2")
	}, "web-1: the connected client web-1 loses rights")
	check("other private channels", func(in input) {
		in.policy.Rules["web-*"], in.Rules["web-*"] = application(7, 8, 9), application(7, 8, 9)
		in.Rules["web-1"] = application(7, 8, 9)
		in.connect("web-1")
	}, "web-1: the connected client web-1 loses rights")
	check("a blocked client", func(in input) {
		in.Rules["web-*"], in.policy.Blocked = writing(7), []string{"web-1"}
		in.connect("web-1")
	})
	check("a proxy's list", func(in input) {
		in.Rules["proxy*"] = access.Rule{Serves: []string{"blog"}}
		in.connect("proxy1")
	}, "proxy*: the connected proxy proxy1 no longer serves shop")
	check("an opened default", func(in input) { in.Default = "all" }, "default: clients without a rule")
	check("a closed default", func(in input) {
		in.policy.DefaultNone = false
		in.connect("")
		in.login("unruled", false)
		in.clients = append(in.clients, access.Usage{Name: "operator", Role: "admin"})
	}, "default: the connected client (no name) loses rights")
	check("pruned under the default all", func(in input) {
		in.openDefault()
		in.prune("blog")
	}, "blog: becomes unrestricted")

	check("a new password", func(in input) {
		in.Passwords["shop"] = []string{otherPassword, shopMain, shopOld}
		in.login("shop", true)
	})
	check("a stale file", func(in input) { in.Passwords["shop"] = []string{otherPassword} }, "shop: loses all")
	check("a slightly stale file", func(in input) {
		in.Passwords["shop"] = []string{shopOld}
		in.login("shop", false)
	}, "shop: loses a password")
	check("a finished rotation", func(in input) {
		in.Passwords["shop"] = []string{shopMain}
		in.login("shop", false)
		in.login("blog", true)
	})
	check("an unfinished rotation", func(in input) {
		in.Passwords["shop"] = []string{shopMain}
		in.login("shop", true)
	}, "shop: loses a password")

	check("evicting", func(in input) { in.Limits[1] = raftstore.Limit{MaxKeys: 5} }, "shop: the new limit evicts")
	check("not kept", func(in input) { in.Limits[3] = raftstore.Limit{} }, "shop: database 3 is no longer kept")
	check("overfull", func(in input) { in.Limits[3] = raftstore.Limit{MaxBytes: 99, Keep: true} },
		"shop: database 3 already exceeds")
	check("a roomy limit", func(in input) { in.Limits[3] = raftstore.Limit{MaxKeys: 10, Keep: true} })
	check("no owner", func(in input) { in.Limits[20], in.databases[2].Keys = raftstore.Limit{MaxKeys: 1}, 2 },
		"db20: the new limit evicts")

	down := []string{"n2"}
	check("adding without a node", func(in input) { in.Rules["wiki"], in.missing = writing(10), down })
	for name, edit := range map[string]func(input){
		"a database":    func(in input) { in.Rules["web-*"] = writing(7) },
		"a password":    func(in input) { in.Passwords["shop"] = []string{shopMain} },
		"a served name": func(in input) { in.Rules["proxy*"] = access.Rule{Serves: []string{"shop"}} },
		"the default":   func(in input) { in.policy.DefaultNone = false },
	} {
		check("removing "+name+" without a node", func(in input) {
			edit(in)
			in.missing = down
		}, "n2: the node does not respond")
	}
}

func TestApplyRefusals(t *testing.T) {
	for want, edit := range map[string]func(*planInput){
		"another owner (1,2,3 from shop to store)": func(in *planInput) {
			in.prune("shop")
			in.Rules["store"] = application(1, 2, 3)
		},
		"another owner (3 from shop to blog; 4 from blog to shop)": func(in *planInput) {
			in.Rules["shop"], in.Rules["blog"] = application(1, 2, 4), application(3, 5, 6)
		},
		"wiki would share databases (6) with blog": func(in *planInput) {
			delete(in.Rules, "blog")
			in.Rules["wiki"] = application(6, 10, 11)
		},
		"password 2 of shop already belongs to blog": func(in *planInput) { in.Passwords["blog"] = []string{shopOld} },
		"the messages of wiki would stop at the proxy old": func(in *planInput) {
			in.policy.Rules["old"], in.Rules["wiki"] = access.Rule{CheckPasswords: true}, application(10, 11, 12)
		},
	} {
		in := newPlanInput(t)
		in.ConfirmAll = true
		edit(in)
		if _, err := in.plan(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

func TestPlanDescribesChanges(t *testing.T) {
	in := newPlanInput(t)
	in.Rules["web-*"] = writing(8, 7, 8)
	pl, err := in.plan()
	testutil.OK(t, err)
	wantLines(t, "another order", slices.Concat(pl.Changes, pl.Unlisted, pl.Warnings))

	in.Passwords = map[string][]string{"shop": {shopOld, shopMain, otherPassword}, "blog": nil}
	in.Rules["proxy*"], in.policy.Blocked = access.Rule{}, []string{"web*"}
	in.Limits[9] = raftstore.Limit{Keep: true}
	pl, err = in.plan()
	testutil.OK(t, err)
	wantLines(t, "changes", pl.Changes, "proxy*: changed the rule to without rights (was -serves *)",
		"shop: added 1 password", "shop: made an also-accept password the main one",
		"db9: set the limit of database 9 to -keep (was none)")
	wantLines(t, "warnings", pl.Warnings, "database 9 is kept but has no limit", "blog: has no password",
		"shop: no proxy has it", "web-*: is blocked")
}

func TestApplyRequestCheck(t *testing.T) {
	for want, edit := range map[string]func(*planInput){
		"all or none":    func(in *planInput) { in.Default = "" },
		"no rule":        func(in *planInput) { in.Rules = nil },
		"no database 64": func(in *planInput) { in.Rules["a"] = writing(64) },
		"not the name":   func(in *planInput) { in.Rules["a b"] = writing(1) },
		"is a pattern":   func(in *planInput) { in.Passwords["a*"] = nil },
		"too short":      func(in *planInput) { in.Passwords["a"] = []string{"short"} },
		"database 64:":   func(in *planInput) { in.Limits[64] = raftstore.Limit{} },
		"database 1:":    func(in *planInput) { in.Limits[1] = raftstore.Limit{MaxBytes: -1} },
	} {
		in := newPlanInput(t)
		testutil.OK(t, in.Check())
		edit(in)
		if err := in.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}
