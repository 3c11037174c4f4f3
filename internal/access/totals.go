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

func (sum Totals) plus(a *account) Totals {
	return Totals{sum.Requests + a.requests.Load(), sum.Refusals + a.refusals.Load()}
}

// Totals returns the counts of the clients in [Accounts.LocalUsage], and of earlier clients, by label. A label is a
// name, or stands for all names beyond the limit.
func (t *Accounts) Totals() map[string]Totals {
	t.mu.Lock()
	defer t.mu.Unlock()
	totals := maps.Clone(t.totals)
	totals[NoName] = t.totals[NoName] // This label always exists, and with it the metrics.
	for _, a := range t.accounts {
		totals[a.label] = totals[a.label].plus(a)
	}
	return totals
}

// labelFor returns the label for a new account of id. The caller holds t.mu.
func (t *Accounts) labelFor(id identity) string {
	label, limit := cmp.Or(id.name, NoName), maxLabels/2
	if id.role == PasswordRole {
		limit = maxLabels
	}
	if _, isKnown := t.totals[label]; isKnown {
		return label
	}
	if len(t.totals) >= limit {
		t.dropUnusedLabels()
	}
	if len(t.totals) >= limit {
		return otherNames
	}
	t.totals[label] = Totals{}
	return label
}

// dropUnusedLabels frees the labels of the names that have no account. The caller holds t.mu.
func (t *Accounts) dropUnusedLabels() {
	inUse := map[string]bool{otherNames: true}
	for _, a := range t.accounts {
		inUse[a.label] = true
	}
	maps.DeleteFunc(t.totals, func(label string, _ Totals) bool { return !inUse[label] })
}

// retire keeps the counts of a, which is about to be dropped. The caller holds t.mu.
func (t *Accounts) retire(a *account) { t.totals[a.label] = t.totals[a.label].plus(a) }
