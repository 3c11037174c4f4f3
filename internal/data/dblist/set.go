package dblist

import "github.com/distcache/distcache/wire"

// A Set is a set of databases. Bit n stands for database n, so the operators |, & and &^ give the union, the
// intersection and the difference of two sets.
type Set uint64

// All has every database.
const All Set = 1<<wire.Databases - 1

// Of returns the set of the given databases. It ignores a number that names no database.
func Of[T int | uint8](databases ...T) (s Set) {
	for _, db := range databases {
		s |= 1 << uint(db)
	}
	return s
}

// Has reports whether db is in s.
func (s Set) Has(db uint8) bool { return s&(1<<db) != 0 }

// List returns the databases in ascending order. JSON has sets in this form.
func (s Set) List() (databases []int) {
	for db := range uint8(wire.Databases) {
		if s.Has(db) {
			databases = append(databases, int(db))
		}
	}
	return databases
}
