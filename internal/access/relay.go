package access

import (
	"time"

	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// This file lets the leader act for the client of a follower; see package forward.

// Identity returns the name and the role of c, which determine its rights. c must not be nil.
func (c *Client) Identity() (name, role string) { return c.name, string(c.role) }

// SameIdentity reports whether c and other, which may be nil, have the same name and role.
func (c *Client) SameIdentity(other *Client) bool {
	if c == nil || other == nil {
		return c == other
	}
	return c.identity == other.identity
}

// Relayed returns a Client without a connection, for a request that another member has received from a client with the
// given name and role.
func (g *Guard) Relayed(name, role string) *Client {
	id := identity{name, tlsconf.Role(role)}
	g.Accounts.mu.Lock()
	defer g.Accounts.mu.Unlock()
	a := g.accountOf(id.withoutTwin())
	a.left = time.Now()
	relayed := &a.relayed
	if id.isTwin() {
		relayed = &a.relayedTwin
	}
	if *relayed == nil {
		*relayed = &Client{guard: g, identity: id, account: a}
	}
	return *relayed
}
