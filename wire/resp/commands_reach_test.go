package resp

import (
	"maps"
	"slices"
	"testing"
)

func TestEveryCommandDeclaresItsReach(t *testing.T) {
	for _, parent := range newCommandTable() {
		for _, c := range append(slices.Collect(maps.Values(parent.subcommands)), parent) {
			if c.reach == 0 {
				t.Errorf("%s: set the column reach to ownClient or serverWide", c.Name)
			} else if c.reach == serverWide && !c.noScript {
				t.Errorf("%s: scripts can call this server-wide command, and so bypass its check", c.Name)
			}
		}
	}
}
