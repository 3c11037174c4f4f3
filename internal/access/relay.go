package access

import (
	"time"

	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// This file lets the leader act for the client of a follower; see package forward. It has functions instead of methods,
// because the methods of Client and Guard are part of the public API.

// IdentityOf returns the name and the role of c, which determine its rights. c must not be nil.
func IdentityOf(c *Client) (name, role string) { return c.name, string(c.role) }

// SameIdentity reports whether a and b, which may be nil, have the same name and role.
func SameIdentity(a, b *Client) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.identity == b.identity
}

// Relayed returns a Client without a connection, for a request that another member has received from a client with the
// given name and role.
func Relayed(g *Guard, name, role string) *Client {
	id := identity{name, tlsconf.Role(role)}
	g.accountsMu.Lock()
	defer g.accountsMu.Unlock()
	a := g.accountOf(id)
	a.left = time.Now()
	if a.relayed == nil {
		a.relayed = &Client{guard: g, identity: id, account: a}
	}
	return a.relayed
}
