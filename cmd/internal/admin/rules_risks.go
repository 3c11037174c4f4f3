package admin

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/raftstore"
)

// This file finds the changes of a plan that need a confirmation. It compares the rules that apply to a name, and not
// the entries of Policy.Rules, because a new rule can shadow a pattern, and a removed rule can uncover one.

// A risk is a change that could lock a client out, lose keys or expose them.
type risk struct {
	name string // name confirms the risk. It is a pattern, a node, defaultName or a databaseName.
	text string
}

// riskf records a risk. A confirmed risk is only a warning.
func (pl *plan) riskf(name, format string, args ...any) {
	if pl.req.ConfirmAll || slices.Contains(pl.req.Confirmed, name) {
		pl.warnf(name, format, args...)
	} else {
		pl.unconfirmed = append(pl.unconfirmed, risk{name, fmt.Sprintf(format, args...)})
	}
}

// findRisks records all risks, and sets pl.Refusal if any is unconfirmed.
func (pl *plan) findRisks() {
	if pl.before.DefaultNone && !pl.after.DefaultNone {
		pl.riskf(defaultName, "clients without a rule may then do everything")
	}
	for _, pattern := range sortedKeys(pl.before.Rules, pl.after.Rules) {
		pl.checkDatabasesOf(pattern)
	}
	pl.checkPasswords()
	for _, u := range pl.clients {
		pl.checkClient(u)
	}
	for _, db := range slices.Sorted(maps.Keys(pl.req.Limits)) {
		pl.checkLimit(pl.database(db), pl.req.Limits[db])
	}
	if len(pl.missing) > 0 && pl.removesAccess() {
		for _, node := range pl.missing {
			pl.riskf(node, "the node does not respond, so its clients may lose access unnoticed")
		}
	}
	if len(pl.unconfirmed) > 0 {
		pl.Refusal = refuseRisks(pl.unconfirmed)
	}
}

// refuseRisks returns the error that lists risks, and the flag that confirms them.
func refuseRisks(risks []risk) *Error {
	slices.SortStableFunc(risks, func(a, b risk) int { return cmp.Compare(a.name, b.name) })
	message := "nothing was changed, because these changes need a confirmation:"
	var names []string
	for _, r := range risks {
		message += "\n  " + r.name + ": " + r.text
		names = append(names, r.name)
	}
	return &Error{Code: http.StatusConflict, Message: message,
		Hint: "If they are intended, add " + shellescape.Quote("-yes="+strings.Join(slices.Compact(names), ","))}
}

// checkDatabasesOf records the risks of the databases that the clients of pattern gain or lose.
func (pl *plan) checkDatabasesOf(pattern string) {
	_, old := pl.before.RuleFor(pattern)
	_, rule := pl.after.RuleFor(pattern)
	if rule.All {
		if !old.All && pl.hasKeysOrRules() {
			pl.riskf(pattern, "becomes unrestricted, and may use the databases of all others")
		}
		return
	}
	for _, db := range gainedDatabases(old, rule).List() {
		if use := pl.describeUse(db, rule); use != "" {
			pl.riskf(pattern, "gains database %d, which %s", db, use)
		}
	}
	for _, db := range (old.Writable() &^ rule.Writable()).List() {
		if keys := pl.database(db).Keys; keys > 0 {
			pl.riskf(pattern, "loses database %d, which holds %s", db, countOf(keys, "key"))
		}
	}
}

// hasKeysOrRules reports whether the cluster is in use before the change.
func (pl *plan) hasKeysOrRules() bool {
	hasKeys := func(d raftstore.Database) bool { return d.Keys > 0 }
	return len(pl.before.Rules) > 0 || slices.ContainsFunc(pl.databases, hasKeys)
}

// describeUse says why db, which the given rule gains, may be somebody else's. It returns "" if db is free.
// An empty database is not always free, because a queue is empty most of the time.
func (pl *plan) describeUse(db int, rule access.Rule) string {
	keys := pl.database(db).Keys
	switch owner := pl.before.Owner(db); {
	case owner != "":
		return fmt.Sprintf("belongs to %s and holds %s", owner, countOf(keys, "key"))
	case keys > 0:
		return fmt.Sprintf("holds %s; if they are a former owner's, first run \"dc_admin flush records -db %d\"",
			countOf(keys, "key"), db)
	case !rule.IsApplication(): // The rule may be meant for the listener or the client that uses db.
	case slices.Contains(pl.memcached, db):
		return "belongs to a memcached listener"
	case isUsedWithoutRule(pl.before, pl.clients, db):
		return "an unrestricted client has used"
	}
	return ""
}

// checkPasswords records the risks of the passwords that are removed.
func (pl *plan) checkPasswords() {
	counts := pl.before.CountPasswords()
	for _, name := range slices.Sorted(maps.Keys(pl.passwords)) {
		change := pl.passwords[name]
		if change.Removed == 0 {
			continue
		}
		mayUseRemoved := func(u access.Usage) bool {
			return u.Name == name && u.Role == access.PasswordRole && (change.RemovedMain || u.OldPassword)
		}
		if change.Removed == counts[name] {
			pl.riskf(name, "loses all its current passwords, so its clients are locked out")
		} else if slices.ContainsFunc(pl.clients, mayUseRemoved) {
			pl.riskf(name, "loses a password that its clients may still use, or have just used")
		}
	}
}

// checkClient records the risks for the clients u, which are connected or have just been.
func (pl *plan) checkClient(u access.Usage) {
	oldPattern, old := pl.before.RuleFor(u.Name)
	pattern, rule := pl.after.RuleFor(u.Name)
	if u.Role == access.PasswordRole { // The default does not apply to a password.
		old.All, rule.All = old.All && oldPattern != "", rule.All && pattern != ""
	} else if !followsDefault(u) {
		return
	}
	if rule.All || pl.before.BlockFor(u.Name) != "" {
		return
	}
	name := cmp.Or(oldPattern, pattern, defaultName)
	if _, existed := pl.before.Rules[pattern]; pattern != "" && !existed {
		name = pattern
	}
	client := cmp.Or(u.Name, access.NoName)
	changesChannels := old.PrivateChannels && pattern != oldPattern // Private channels belong to the pattern.
	if !rule.Covers(old) || changesChannels || old.CheckPasswords && !rule.CheckPasswords {
		pl.riskf(name, "the connected client %s loses rights", client)
	}
	if len(old.Serves) == 0 {
		return
	}
	for _, served := range slices.Sorted(maps.Keys(pl.after.CountPasswords())) {
		wasServed := slices.Contains(pl.before.ProxiesServing(served), oldPattern)
		if wasServed && !slices.Contains(pl.after.ProxiesServing(served), pattern) {
			pl.riskf(name, "the connected proxy %s no longer serves %s", client, served)
		}
	}
}

// checkLimit records the risk of giving the database d the limit next.
func (pl *plan) checkLimit(d raftstore.Database, next raftstore.Limit) {
	if next == d.Limit {
		return
	}
	name := pl.ownerOf(int(d.DB))
	exceeds := func(l raftstore.Limit) bool {
		return l.Keep && (l.MaxKeys != 0 && d.Keys > l.MaxKeys || l.MaxBytes != 0 && d.Bytes > l.MaxBytes)
	}
	switch loss := DescribeLoss(d, next, &pl.status); {
	case loss != "":
		pl.riskf(name, "the new limit evicts %s", loss)
	case d.Keep && !next.Keep && d.Keys > 0:
		pl.riskf(name, "database %d is no longer kept, so its %s may be evicted", d.DB, countOf(d.Keys, "key"))
	case exceeds(next) && !exceeds(d.Limit):
		pl.riskf(name, "database %d already exceeds its new limit, so it refuses new keys", d.DB)
	}
}

// removesAccess reports whether any client could lose a right or a password.
func (pl *plan) removesAccess() bool {
	for _, change := range pl.passwords {
		if change.Removed > 0 {
			return true
		}
	}
	for _, pattern := range sortedKeys(pl.before.Rules, pl.after.Rules) {
		_, old := pl.before.RuleFor(pattern)
		_, rule := pl.after.RuleFor(pattern)
		isDropped := func(served string) bool { return !rule.All && !slices.Contains(rule.Serves, served) }
		if !rule.Covers(old) || slices.ContainsFunc(old.Serves, isDropped) {
			return true
		}
	}
	return pl.after.DefaultNone && !pl.before.DefaultNone
}
