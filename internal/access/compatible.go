package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/protocol/codec"
)

// This file keeps out the rules that would stop a node or a proxy that is in use.
//
// A node or proxy from before cluster level 17 cannot read a policy with a high database, PrivateChannels or Serves.
// Such a node would serve nobody, and such a proxy would refuse all passwords. A proxy whose rule has CheckPasswords
// can read the policy, but may not use private channels.

// ErrNoHighDatabases means that the cluster does not have the high databases yet.
var ErrNoHighDatabases = errors.New("NOTYET: the databases above 15 need cluster level 17: upgrade all nodes, and " +
	"remove -hold-level")

// A Conflict is the error for a valid rule that a node or a proxy could not follow.
type Conflict struct {
	Message string
	Hint    string // Hint says what the operator can do.
}

func (c *Conflict) Error() string { return c.Message }

// SetKnownDatabases records how many databases the client knows; see codec.KnowsDatabases.
func (c *Client) SetKnownDatabases(n int) {
	c.update(func() { c.knowsHighDatabases = n > codec.LowDatabases })
}

// hasHighDatabases reports whether r names a high database.
func (r *Rule) hasHighDatabases() bool {
	isHigh := func(db int) bool { return db >= codec.LowDatabases }
	return slices.ContainsFunc(r.Write.Databases, isHigh) || slices.ContainsFunc(r.Read.Databases, isHigh)
}

// level17Feature names a part of r that needs cluster level 17. It returns "" if there is none.
func (r *Rule) level17Feature() string {
	switch {
	case len(r.Serves) > 0:
		return "-serves"
	case r.PrivateChannels:
		return "-private-channels"
	case r.hasHighDatabases():
		return "a database above 15"
	}
	return ""
}

// NeedsLevel17 reports whether only the programs of cluster level 17 and above can read p.
func (p *Policy) NeedsLevel17() bool {
	for _, rule := range p.Rules {
		if rule.level17Feature() != "" {
			return true
		}
	}
	return false
}

// cannotRead reports whether c is a proxy that is too old to read p. Such a proxy may connect after CheckRule has
// accepted a rule. If it were shown p, its log would advise deleting all rules.
func (c *Client) cannotRead(p *Policy) bool {
	var isOld bool
	c.update(func() { isOld = c.isProxy && !c.knowsHighDatabases })
	return isOld && p.NeedsLevel17()
}

// CheckRule returns an error if a node or a connected proxy could not follow the policy after r has become the rule
// for pattern. The error is a [*Conflict], unless it comes from Config.RequireHighDatabases or from reading the policy.
func (g *Guard) CheckRule(ctx context.Context, pattern string, r *Rule) error {
	feature := r.level17Feature()
	if feature == "" {
		return nil
	}
	if err := g.cfg.RequireHighDatabases(ctx); err != nil {
		return explainLevel(r, err)
	}
	before, err := g.Policy(ctx)
	if err != nil {
		return err
	}
	after := before.withRule(pattern, r)
	clients, _ := g.Usage(ctx) // A proxy connects to all of its servers, so a node that is down hides none.
	var old []string
	for _, u := range clients {
		if len(u.OldProxies) > 0 && (r.hasHighDatabases() || before.showsItselfTo(&u) || after.showsItselfTo(&u)) {
			old = union(old, u.OldProxies...)
		}
	}
	if len(old) > 0 {
		return &Conflict{Hint: `"dc_admin clients" shows the versions of the connected proxies.`,
			Message: fmt.Sprintf("NOTYET: a proxy before 0.19.0 cannot read a rule with %s: upgrade %s", feature,
				strings.Join(old, ", "))}
	}
	return checkPrivateChannels(before, after, clients)
}

// explainLevel returns the error for the rule r, given the error err of Config.RequireHighDatabases.
func explainLevel(r *Rule, err error) error {
	if !errors.Is(err, ErrNoHighDatabases) || len(r.Serves) == 0 && !r.PrivateChannels {
		return err
	}
	c := &Conflict{Message: fmt.Sprintf("NOTYET: %s needs cluster level 17: upgrade all nodes, and remove -hold-level",
		r.level17Feature())}
	if len(r.Serves) > 0 {
		c.Hint = "Until then, a proxy checks passwords if its rule is -all, or has -check-passwords, which the " +
			"dc_admin of 0.18.0 can set."
	}
	return c
}

// withRule returns a copy of p in which r is the rule for pattern. The copy shares its other parts with p.
func (p *Policy) withRule(pattern string, r *Rule) *Policy {
	next := *p
	next.Rules = map[string]Rule{}
	maps.Copy(next.Rules, p.Rules)
	next.Rules[pattern] = *r
	return &next
}

// showsItselfTo reports whether p means the proxies that u describes to check passwords, and so to read p.
func (p *Policy) showsItselfTo(u *Usage) bool {
	rights := newRights(&Client{identity: identity{u.Name, u.Role}}, p)
	return rights.checksPasswords || rights.servesNames
}

// checkPrivateChannels returns a [*Conflict] if a name has private channels only in the policy after, and may be using
// one of clients whose rule has CheckPasswords.
func checkPrivateChannels(before, after *Policy, clients []Usage) error {
	for _, u := range clients {
		pattern, proxy := after.RuleFor(u.Name)
		if u.Connections == 0 || u.Role == PasswordRole || !proxy.CheckPasswords || proxy.All {
			continue
		}
		for _, name := range before.usersOf(&proxy) {
			_, was := before.RuleFor(name)
			if _, is := after.RuleFor(name); is.PrivateChannels && !was.PrivateChannels {
				return &Conflict{Hint: "First " + before.adviseServes(pattern) + ".",
					Message: fmt.Sprintf("the messages of %s would stop at the proxy %s, because its rule has "+
						"-check-passwords, which does not cover private channels", name, u.Name)}
			}
		}
	}
	return nil
}
