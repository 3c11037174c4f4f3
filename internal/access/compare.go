package access

import (
	"maps"
	"reflect"
	"slices"
)

// This file compares a policy with an edited copy of it.

// Clone returns a copy of p whose rules, blocks and passwords can be replaced without affecting p.
func (p *Policy) Clone() *Policy {
	c := *p
	c.Rules, c.Blocked = maps.Clone(p.Rules), slices.Clone(p.Blocked)
	c.passwords.Owners = maps.Clone(p.passwords.Owners)
	return &c
}

// A PasswordChange says how the passwords of a name have changed.
type PasswordChange struct {
	Added, Removed int
	RemovedMain    bool // RemovedMain is true if the earlier main password is among the removed ones.
	Promoted       bool // Promoted is true if an also-accept password has become the main one.
}

// PasswordChanges returns an entry for each name whose passwords in p differ from those in the policy earlier, of which
// p is an edited copy.
func (p *Policy) PasswordChanges(earlier *Policy) map[string]PasswordChange {
	changes := make(map[string]PasswordChange)
	for digest, old := range earlier.passwords.Owners {
		c := changes[old.Name]
		switch now := p.passwords.Owners[digest]; {
		case now.Name != old.Name:
			c.Removed++
			c.RemovedMain = c.RemovedMain || !old.AlsoAccepted
		case old.AlsoAccepted && !now.AlsoAccepted:
			c.Promoted = true
		default:
			continue
		}
		changes[old.Name] = c
	}
	for digest, now := range p.passwords.Owners {
		if earlier.passwords.Owners[digest].Name != now.Name {
			c := changes[now.Name]
			c.Added++
			changes[now.Name] = c
		}
	}
	return changes
}

// Sorted returns r with its lists sorted, and without repeated elements.
func (r Rule) Sorted() Rule {
	r.Write, r.Read, r.Serves = r.Write.sorted(), r.Read.sorted(), sortedSet(r.Serves)
	return r
}

func (g Grant) sorted() Grant {
	g.Databases, g.Channels, g.Tickets = sortedSet(g.Databases), sortedSet(g.Channels), sortedSet(g.Tickets)
	return g
}

// sortedSet returns a sorted copy of list without repeated elements, or nil if list is empty.
func sortedSet[T int | string](list []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

// Equal reports whether r and other differ at most in the order and the repetitions within their lists.
func (r Rule) Equal(other Rule) bool { return reflect.DeepEqual(r.Sorted(), other.Sorted()) }

// Covers reports whether r allows all that other allows. It ignores the names that a proxy serves.
func (r Rule) Covers(other Rule) bool {
	if r.All || other.All {
		return r.All
	}
	var write, read grant
	write.add(&r.Write)
	read.add(&r.Write)
	read.add(&r.Read)
	return write.covers(other.Write) && read.covers(other.Read) && (r.PrivateChannels || !other.PrivateChannels)
}

func (g *grant) covers(other Grant) bool {
	lacksDatabase := func(db int) bool { return !g.databases.Has(uint8(db)) }
	lacksChannel := func(prefix string) bool { return !hasAnyPrefix(prefix, g.channels) }
	lacksTickets := func(set string) bool { return !slices.Contains(g.tickets, set) }
	return (g.sessions || !other.Sessions) && !slices.ContainsFunc(other.Databases, lacksDatabase) &&
		!slices.ContainsFunc(other.Channels, lacksChannel) && !slices.ContainsFunc(other.Tickets, lacksTickets)
}
