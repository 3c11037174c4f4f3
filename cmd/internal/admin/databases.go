package admin

import (
	"cmp"
	"slices"

	"github.com/distcache/distcache/raftstore"
)

// databasesOf returns the databases of the node whose status is s. A node forgets recent evictions and refusals when it
// restarts, so databasesOf adds those that the other members remember.
func databasesOf(s raftstore.Status, members []raftstore.Member) raftstore.Databases {
	list := slices.Clone(s.Databases.List())
	for _, m := range members {
		for _, theirs := range m.Databases.List() {
			// A new limit ends the warnings, so ignore a member that still has another limit.
			isSame := func(d raftstore.Database) bool { return d.DB == theirs.DB && d.Limit == theirs.Limit }
			if at := slices.IndexFunc(list, isSame); at >= 0 {
				list[at].Evicting = cmp.Or(list[at].Evicting, theirs.Evicting)
				list[at].Refusing = cmp.Or(list[at].Refusing, theirs.Refusing)
			}
		}
	}
	return list
}
