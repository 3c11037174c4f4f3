package hub

import (
	"maps"
	"slices"
)

// Scopes returns the names of the scopes that c keeps in memory.
func (c *Counts) Scopes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.scopes))
}
