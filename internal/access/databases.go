package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/protocol/codec"
)

// A node or proxy that knows only the low databases cannot read a policy that names a high database. Such a node would
// serve nobody, and such a proxy would refuse all passwords. This file keeps those rules out while either is in use.

var (
	// ErrNoHighDatabases means that the cluster does not have the high databases yet.
	ErrNoHighDatabases = errors.New("NOTYET: the databases above 15 need cluster level 17: upgrade all nodes, and " +
		"remove -hold-level")
	// ErrOldProxy is wrapped by the error for a rule that a connected proxy could not read.
	ErrOldProxy = errors.New("NOTYET: a proxy before 0.19.0 cannot read a rule with a database above 15")
)

// SetKnownDatabases records how many databases the client knows; see codec.KnowsDatabases.
func (c *Client) SetKnownDatabases(n int) {
	c.update(func() { c.knowsHighDatabases = n > codec.LowDatabases })
}

// hasHighDatabases reports whether r names a high database, or has another field that needs the same cluster level.
func (r *Rule) hasHighDatabases() bool {
	if r.PrivateChannels || len(r.Serves) > 0 {
		return true
	}
	isHigh := func(db int) bool { return db >= codec.LowDatabases }
	return slices.ContainsFunc(r.Write.Databases, isHigh) || slices.ContainsFunc(r.Read.Databases, isHigh)
}

// HasHighDatabases reports whether a rule of p names a high database.
func (p *Policy) HasHighDatabases() bool {
	for _, rule := range p.Rules {
		if rule.hasHighDatabases() {
			return true
		}
	}
	return false
}

// CheckReadable returns an error unless all nodes and all connected proxies could read a policy that has the rule r.
func (g *Guard) CheckReadable(ctx context.Context, r *Rule) error {
	if !r.hasHighDatabases() {
		return nil
	}
	if err := g.cfg.RequireHighDatabases(ctx); err != nil {
		return err
	}
	var old []string
	clients, _ := g.Usage(ctx) // A proxy connects to all of its servers, so a node that is down hides none.
	for _, u := range clients {
		old = union(old, u.OldProxies...)
	}
	if len(old) > 0 {
		return fmt.Errorf("%w: upgrade %s", ErrOldProxy, strings.Join(old, ", "))
	}
	return nil
}
