package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// This file works out what an ApplyRequest changes. It reads no store and no clock.

// A clusterState is what a plan knows of the cluster, apart from its policy.
type clusterState struct {
	databases       raftstore.Databases
	clients         []access.Usage
	missing         []string // the nodes whose clients are unknown
	status          raftstore.Status
	memcached       []int // the databases of this node's memcached listeners
	checksPasswords bool  // whether this node has -redis-auth
}

// A plan is the effect that an ApplyRequest has on one policy.
type plan struct {
	Applied
	clusterState
	req           *ApplyRequest
	before, after *access.Policy
	passwords     map[string]access.PasswordChange
	parts         []wire.Part // the changes of the limits
	unlimited     []uint8     // the databases that lose their limits
	unconfirmed   []risk
}

// newPlan edits p as req says, and describes the effect. It returns an error if no confirmation can allow the request.
func newPlan(req *ApplyRequest, p *access.Policy, state clusterState) (*plan, error) {
	pl := &plan{Changes: []string{}, Unlisted: []string{}, Warnings: []string{}, clusterState: state, req: req,
		before: p.Clone(), after: p}
	if err := pl.editPolicy(); err != nil {
		return nil, err
	}
	if err := cmp.Or(p.CheckRules(pl.before), pl.checkHandovers(), pl.checkSharing()); err != nil {
		return nil, err
	}
	pl.passwords = p.PasswordChanges(pl.before)
	pl.describePolicy()
	pl.editLimits()
	pl.Changed = len(pl.Changes) > 0
	pl.findRisks()
	pl.warnOfUnusableNames()
	return pl, nil
}

// editPolicy makes the requested changes in pl.after.
func (pl *plan) editPolicy() error {
	rules, passwords := maps.Clone(pl.req.Rules), make(map[string][]string)
	for name, list := range pl.req.Passwords {
		if len(list) > 0 {
			passwords[name] = list
		}
	}
	for _, name := range sortedKeys(pl.before.Rules, pl.before.CountPasswords()) {
		switch old, hasRule := pl.before.Rules[name]; {
		case pl.req.has(name):
		case pl.req.Prune:
			passwords[name] = nil
		default:
			pl.Unlisted = append(pl.Unlisted, name)
			if hasRule {
				rules[name] = old
			}
		}
	}
	pl.after.Rules, pl.after.DefaultNone = rules, pl.req.Default == "none"
	return pl.after.SetPasswordsOfAll(passwords)
}

// checkHandovers returns an error if a database would pass directly from one owner to another.
func (pl *plan) checkHandovers() error {
	var moves []string
	for _, h := range pl.after.HandoversOfEdit(pl.before) {
		if h.From != "" {
			moves = append(moves, fmt.Sprintf("%s from %s to %s", dblist.Format(h.Databases), h.From, h.To))
		}
	}
	if len(moves) == 0 {
		return nil
	}
	return conflict(fmt.Sprintf("databases would pass directly to another owner (%s), who could get the old owner's "+
		"last writes; nothing was changed", strings.Join(moves, "; ")), "Check the numbers. If they are right, take "+
		"the databases from the old owner in one run, and give them to the new owner in the next.")
}

// checkSharing returns an error if an application would gain a database of an application that is not in the request.
func (pl *plan) checkSharing() error {
	for _, name := range slices.Sorted(maps.Keys(pl.req.Rules)) {
		rule := pl.req.Rules[name]
		gained := rule.Writable() &^ pl.before.Rules[name].Writable()
		for _, other := range pl.Unlisted {
			theirs := pl.after.Rules[other]
			if shared := gained & theirs.Writable(); shared != 0 && rule.IsApplication() && theirs.IsApplication() {
				return conflict(fmt.Sprintf("%s would share databases (%s) with %s, which is not in the file; nothing "+
					"was changed", name, dblist.Format(shared.List()), other),
					"Choose other numbers. \"dc_admin access export\" shows those that are taken.")
			}
		}
	}
	return nil
}

// describePolicy lists the changes of the default, the rules and the passwords.
func (pl *plan) describePolicy() {
	if pl.before.DefaultNone != pl.after.DefaultNone {
		pl.changef(defaultName, "set to %s", pl.req.Default)
	}
	allRules := maps.Clone(pl.after.Rules)
	maps.Copy(allRules, pl.before.Rules)
	for _, name := range sortedKeys(allRules, pl.passwords) {
		old, had := pl.before.Rules[name]
		switch rule, has := pl.after.Rules[name]; {
		case has && !had:
			pl.changef(name, "added the rule %s", formatRule(rule))
		case had && !has:
			pl.changef(name, "removed the rule %s", formatRule(old))
		case !rule.Equal(old):
			pl.changef(name, "changed the rule to %s (was %s)", formatRule(rule), formatRule(old))
		}
		change := pl.passwords[name]
		if change.Added > 0 {
			pl.changef(name, "added %s", countOf(change.Added, "password"))
		}
		if change.Promoted {
			pl.changef(name, "made an also-accept password the main one")
		}
		if change.Removed > 0 {
			pl.changef(name, "removed %s", countOf(change.Removed, "password"))
		}
	}
}

// editLimits lists the changes of the limits, and prepares their parts of the commit.
func (pl *plan) editLimits() {
	var next raftstore.Databases
	for db := range wire.Databases {
		d := pl.database(db)
		switch limit, isListed := pl.req.Limits[db]; {
		case !isListed && d.Limit != raftstore.Limit{}:
			pl.Unlisted = append(pl.Unlisted, databaseName(db))
		case isListed && limit != d.Limit:
			pl.changef(pl.ownerOf(db), "set the limit of database %d to %s (was %s)", db, formatLimit(limit),
				formatLimit(d.Limit))
			pl.parts = append(pl.parts, replaceLimit(RuleDatabase{DB: db, Limit: d.Limit}, limit)...)
			if limit == (raftstore.Limit{}) {
				pl.unlimited = append(pl.unlimited, d.DB)
			}
			d.Limit = limit
		}
		next = append(next, d)
	}
	pl.Warnings = append(pl.Warnings, slices.Concat(overcommitted(next, pl.status), keptWithoutLimit(next, nil))...)
}

// warnOfUnusableNames warns of the names in the request whose clients could not log in.
func (pl *plan) warnOfUnusableNames() {
	counts := pl.after.CountPasswords()
	canCheckAll := pl.checksPasswords
	for _, rule := range pl.after.Rules {
		canCheckAll = canCheckAll || rule.All || rule.CheckPasswords
	}
	for _, name := range sortedKeys(pl.req.Rules, pl.req.Passwords) {
		_, needsPassword := pl.req.Passwords[name]
		switch {
		case pl.after.BlockFor(name) != "":
			pl.warnf(name, "is blocked, until you run \"dc_admin access unblock '%s'\"", pl.after.BlockFor(name))
		case needsPassword && counts[name] == 0:
			pl.warnf(name, "has no password; give it a password-file")
		case counts[name] > 0 && !canCheckAll && len(pl.after.ProxiesServing(name)) == 0:
			pl.warnf(name, "no proxy has it in \"serves\"")
		}
	}
}

// database returns the limit and the usage of db before the change.
func (pl *plan) database(db int) raftstore.Database { return FindDatabase(pl.databases, uint8(db)) }

// ownerOf returns the name under which the changes and the risks of the limit of db are listed.
func (pl *plan) ownerOf(db int) string {
	return cmp.Or(pl.after.Owner(db), pl.before.Owner(db), databaseName(db))
}

// defaultName and databaseName stand for the default and for a database where a name is expected.
const defaultName = "default"

func databaseName(db int) string { return fmt.Sprint("db", db) }

func (pl *plan) changef(name, format string, args ...any) {
	pl.Changes = append(pl.Changes, name+": "+fmt.Sprintf(format, args...))
}

func (pl *plan) warnf(name, format string, args ...any) {
	pl.Warnings = append(pl.Warnings, name+": "+fmt.Sprintf(format, args...))
}

func formatRule(r access.Rule) string {
	r = r.Sorted()
	return cmp.Or(strings.Join(r.Flags(), " "), "without rights")
}

// formatLimit returns the flags with which "dc_admin limit" sets l, or "none".
func formatLimit(l raftstore.Limit) string {
	var flags []string
	if l.MaxKeys != 0 {
		flags = append(flags, fmt.Sprint("-max-keys ", l.MaxKeys))
	}
	if l.MaxBytes != 0 {
		flags = append(flags, "-max-bytes "+bytesize.Exact(l.MaxBytes))
	}
	if l.Keep {
		flags = append(flags, "-keep")
	}
	if l.AllowFlush {
		flags = append(flags, "-allow-flush")
	}
	if l.ProxyCache {
		flags = append(flags, "-proxy-cache")
	}
	return cmp.Or(strings.Join(flags, " "), "none")
}

// countOf returns text such as "1 key" or "2 keys".
func countOf[T int | int64](n T, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
