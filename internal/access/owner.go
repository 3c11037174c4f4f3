package access

import "slices"

// This file tells the present holder of a name from an earlier holder; see tenure.go.

// A Holding identifies the owner of a name at one time, by the tenures of the name's databases. It is immutable, and
// does not retain its policy. The zero value is the Holding of a name without databases.
type Holding struct{ tenures []tenure }

type tenure struct {
	db int
	id string
}

// Holding returns the Holding of the client's name under these rights.
func (r *Rights) Holding() (h Holding) {
	if r == nil || r.blocked {
		return h
	}
	pattern, rule := r.policy.RuleFor(r.client.name)
	for _, db := range rule.Databases().List() {
		h.tenures = append(h.tenures, tenure{db, r.policy.tenures[pattern][db]})
	}
	return h
}

// Continues reports whether h belongs to the same owner as earlier, a Holding of the same name. That is the case if the
// name has kept any of its databases without interruption, or has none at either time.
func (h Holding) Continues(earlier Holding) bool {
	isKept := func(t tenure) bool { return slices.Contains(h.tenures, t) }
	return len(h.tenures)+len(earlier.tenures) == 0 || slices.ContainsFunc(earlier.tenures, isKept)
}
