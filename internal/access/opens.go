package access

import "slices"

// Opens reports whether p gives unlimited access, for lack of a rule, to a client that another policy restricts or
// blocks. stored is the other policy's record. An unreadable record restricts every client.
func (p *Policy) Opens(stored []byte) bool {
	if p.DefaultNone {
		return false
	}
	other, err := decode(stored)
	if err != nil || other.DefaultNone {
		return true
	}
	// A pattern is matched like a name: "shop-*" is covered by itself and by "shop*".
	isUncovered := func(pattern string) bool {
		matched, _ := p.RuleFor(pattern)
		return matched == "" && p.BlockFor(pattern) == ""
	}
	for pattern, rule := range other.Rules {
		if !rule.All && isUncovered(pattern) {
			return true
		}
	}
	return slices.ContainsFunc(other.Blocked, isUncovered)
}
