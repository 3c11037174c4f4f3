package access

import (
	"cmp"
	"maps"
)

// This file sums up the accounts for the metrics, whose label must have a bounded number of values.

const (
	// maxLabels limits the names that have totals of their own. Names from certificates get only half of them, so that
	// a large fleet of machines cannot crowd out the applications with passwords.
	maxLabels = 200
	// otherNames is the label of all further names.
	otherNames = "(other)"
)

// Totals holds the counts of one name. They only grow while the name keeps its label.
type Totals struct{ Requests, Refusals uint64 }

func (t Totals) plus(a *account) Totals {
	return Totals{t.Requests + a.requests.Load(), t.Refusals + a.refusals.Load()}
}

// Totals returns the counts of the clients in [Guard.LocalUsage], and of earlier clients, by label. A label is a name,
// or stands for all names beyond the limit.
func (g *Guard) Totals() map[string]Totals {
	g.accountsMu.Lock()
	defer g.accountsMu.Unlock()
	totals := maps.Clone(g.totals)
	totals[NoName] = g.totals[NoName] // This label always exists, and with it the metrics.
	for _, a := range g.accounts {
		totals[a.label] = totals[a.label].plus(a)
	}
	return totals
}

// labelFor returns the label for a new account of id. The caller holds accountsMu.
func (g *Guard) labelFor(id identity) string {
	label, limit := cmp.Or(id.name, NoName), maxLabels/2
	if id.role == PasswordRole {
		limit = maxLabels
	}
	if _, isKnown := g.totals[label]; isKnown {
		return label
	}
	if len(g.totals) >= limit {
		g.dropUnusedLabels()
	}
	if len(g.totals) >= limit {
		return otherNames
	}
	g.totals[label] = Totals{}
	return label
}

// dropUnusedLabels frees the labels of the names that have no account. The caller holds accountsMu.
func (g *Guard) dropUnusedLabels() {
	inUse := map[string]bool{otherNames: true}
	for _, a := range g.accounts {
		inUse[a.label] = true
	}
	maps.DeleteFunc(g.totals, func(label string, _ Totals) bool { return !inUse[label] })
}

// retire keeps the counts of a, which is about to be dropped. The caller holds accountsMu.
func (g *Guard) retire(a *account) { g.totals[a.label] = g.totals[a.label].plus(a) }
