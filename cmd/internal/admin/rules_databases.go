package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/data/dblist"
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
	ChangeLimit(context.Context, uint8, func(*raftstore.Limit)) error
}

var _ databaseNode = (*raftstore.Store)(nil)

// describeDatabases describes the given databases, as the rule for pattern in p sees them.
func (s *Server) describeDatabases(ctx context.Context, p *access.Policy, pattern string,
	databases dblist.Set) ([]RuleDatabase, error) {
	node, ok := s.node.(databaseNode)
	if !ok || databases == 0 {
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
		for _, db := range p.Rules[other].Databases().List() {
			all[db].OtherRules = append(all[db].OtherRules, other)
		}
	}
	var list []RuleDatabase
	for _, db := range databases.List() {
		all[db].DB = db
		list = append(list, all[db])
	}
	return list, nil
}

// gainedDatabases returns the databases to which the rule next gives more access than the rule old.
func gainedDatabases(old, next access.Rule) dblist.Set {
	return (next.Writable() &^ old.Writable()) | (next.Databases() &^ old.Databases())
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
