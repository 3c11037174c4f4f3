package remote

import (
	"slices"

	"github.com/distcache/distcache/wire"
)

// FixExpiries returns a copy of parts in which each exact expiry time is fixed, as if the store applied the parts at
// its time now, in Unix milliseconds. If now is 0, no expiry time of the copy is fixed.
func FixExpiries(parts []wire.Part, now int64) []wire.Part {
	parts = slices.Clone(parts)
	for i := range parts {
		if p := &parts[i]; p.HasExactExpiry() {
			if now != 0 {
				p.ExpiresAt, _ = p.Expiry(now)
			}
			p.FixedExpiry = now != 0
		}
	}
	return parts
}
