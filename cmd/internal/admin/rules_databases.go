package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file relates the access rules to the databases that they name.

// A RuleDatabase describes a database that a rule names.
type RuleDatabase struct {
	DB int `json:"db"`
	raftstore.Limit
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
	// OtherRules lists the patterns of the other rules that name the database, for reading or for writing.
	OtherRules []string `json:"other_rules,omitempty"`
	// Erased is true if a "remove" has deleted the keys and the limit, or would in a dry run.
	Erased bool `json:"erased,omitempty"`
	// KeptBecause says why a "remove" may not erase the database. It is empty if it may.
	KeptBecause string `json:"kept_because,omitempty"`
}

// HasLimit reports whether the database has any setting of "dc_admin limit".
func (d RuleDatabase) HasLimit() bool { return d.Limit != raftstore.Limit{} }

// A databaseNode is a Node that has databases with limits.
type databaseNode interface {
	store.Keyspace
	Databases(context.Context) (raftstore.Databases, error)
}

var _ databaseNode = (*raftstore.Store)(nil)

// describeDatabases describes the databases with the given numbers, as the rule for pattern in p sees them.
func (s *Server) describeDatabases(ctx context.Context, p *access.Policy, pattern string,
	numbers []int) ([]RuleDatabase, error) {
	node, ok := s.node.(databaseNode)
	if !ok || len(numbers) == 0 {
		return nil, nil
	}
	inUse, err := node.Databases(ctx)
	if err != nil {
		return nil, err
	}
	var all [wire.Databases]RuleDatabase
	for _, d := range inUse {
		all[d.DB] = RuleDatabase{Limit: d.Limit, Keys: d.Keys, Bytes: d.Bytes}
	}
	for _, other := range slices.Sorted(maps.Keys(p.Rules)) {
		if other == pattern {
			continue
		}
		for _, db := range databasesIn(p.Rules[other]) {
			all[db].OtherRules = append(all[db].OtherRules, other)
		}
	}
	var list []RuleDatabase
	for _, db := range numbers {
		all[db].DB = db
		list = append(list, all[db])
	}
	return list, nil
}

// databasesIn returns the databases that r names, in ascending order.
func databasesIn(r access.Rule) []int { return sortedSet(r.Write.Databases, r.Read.Databases) }

// gainedDatabases returns the databases to which the rule next gives more access than the rule old.
func gainedDatabases(old, next access.Rule) []int {
	return sortedSet(without(next.Write.Databases, old.Write.Databases), without(next.Read.Databases, databasesIn(old)))
}

// sortedSet returns the elements of lists in ascending order, each once.
func sortedSet(lists ...[]int) []int {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// without returns the elements of list that are not in unwanted.
func without(list, unwanted []int) []int {
	return slices.DeleteFunc(slices.Clone(list), func(db int) bool { return slices.Contains(unwanted, db) })
}

// replaceLimit returns the parts of a commit that give d the limit next. The commit fails if another request has
// replaced the limit of d meanwhile.
func replaceLimit(d RuleDatabase, next raftstore.Limit) (parts []wire.Part) {
	if next == d.Limit {
		return nil
	}
	if d.HasLimit() {
		parts = append(parts, wire.Part{Do: wire.DoErase, Key: dblimit.Limit(d.Limit).Key(uint8(d.DB)),
			If: wire.Condition{If: wire.IfPresent}})
	}
	if next != (raftstore.Limit{}) {
		parts = append(parts, wire.Part{Do: wire.DoStore, Key: dblimit.Limit(next).Key(uint8(d.DB))})
	}
	return parts
}
