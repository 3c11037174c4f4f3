//go:build broken

package fixture

var _ = missing
