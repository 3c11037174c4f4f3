package config

import (
	"slices"

	"github.com/distcache/distcache/wire"
)

// A ListenAddr is an address to listen on, together with the flag that specified it.
type ListenAddr struct {
	Flag string // flag name, including the leading dash
	Text string // the address in the flag's syntax
	At   wire.Address
}

// ListenAddrs returns a ListenAddr for each of the addresses of one flag.
func ListenAddrs(flag string, addresses []wire.Address) (list []ListenAddr) {
	for _, at := range addresses {
		list = append(list, ListenAddr{flag, at.String(), at})
	}
	return list
}

// CheckNoOverlap returns a usage error if two of the listen addresses conflict. Without this check, the second listener
// would fail with a misleading error that suggests another process is using the address.
func CheckNoOverlap(lists ...[]ListenAddr) error {
	places := slices.Concat(lists...)
	for i, p := range places {
		for _, before := range places[:i] {
			switch {
			case !overlaps(before.At, p.At):
			case before.At == p.At && before.Flag == p.Flag:
				return Usagef("%s %s is given twice", p.Flag, p.Text)
			default:
				return Usagef("%s %s and %s %s overlap: use a different address for each",
					before.Flag, before.Text, p.Flag, p.Text)
			}
		}
	}
	return nil
}

// CheckNoDuplicates returns a usage error, naming flag, if an address appears more than once in addresses.
func CheckNoDuplicates(flag string, addresses []wire.Address) error {
	for i, at := range addresses {
		if slices.Contains(addresses[:i], at) {
			return Usagef("%s %v is given twice", flag, at)
		}
	}
	return nil
}

// overlaps reports whether listening on both a and b would conflict. A wildcard address overlaps every address with the
// same port and IP version.
func overlaps(a, b wire.Address) bool {
	if a.Network() == "fd" {
		return a == b
	}
	if reaches(a, b) {
		return true
	}
	hasWildcard := a.AllInterfaces() || b.AllInterfaces()
	return hasWildcard && a.Network() == b.Network() && samePort(a, b)
}
