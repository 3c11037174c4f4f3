package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Erasing an application
//
// The action "remove" with Erase has these invariants:
//
//  1. The rule, the keys and the limits are deleted in one commit, with a compare-and-swap on the policy. So no "add"
//     takes a database before it is erased, and no late request erases the database's next owner. After a failure,
//     the rule is still there, and the request can be repeated.
//  2. The state machine refuses a write that was checked against the deleted rule; see raftstore/checkedwrite.go. That
//     does not cover the clients of an unrestricted proxy. So the passwords are removed first, and the commit waits
//     for the writes that used them.
//  3. A client without a rule may be unrestricted, and keep writing. The request then fails, and names the databases.

// eraseApplication runs the action "remove" with Erase.
func (s *Server) eraseApplication(ctx context.Context, req *AccessRequest, result *Access) (*access.Policy, error) {
	node, ok := s.node.(databaseNode)
	if !ok {
		return nil, errMemory
	}
	p, err := s.guard.Change(ctx, func(p *access.Policy) error {
		err := s.revokePasswords(ctx, p, req, result)
		if err == nil && req.DryRun {
			return errNoCommit
		}
		return err
	})
	if err == errNoCommit {
		return s.guard.Policy(ctx)
	}
	if err != nil {
		return nil, err
	}
	if err := s.awaitWrites(ctx); err != nil {
		return nil, err
	}
	if err := mergeLimitRecords(ctx, node, result.Databases); err != nil {
		return nil, err
	}
	_, err = s.guard.ChangeWithData(ctx, node, func(p *access.Policy) ([]wire.Part, error) {
		return s.deleteRuleAndData(ctx, node, p, req, result)
	})
	if err != nil {
		return nil, err
	}
	if err := awaitLease(ctx); err != nil {
		return nil, err
	}
	if p.Rules[req.Name].PrivateChannels {
		if err := s.guard.ForgetSubscribers(ctx, req.Name); err != nil {
			return nil, err
		}
	}
	return s.checkErased(ctx, req.Name, result.Databases)
}

// revokePasswords checks that req can be run under p, and removes the name's passwords from p.
func (s *Server) revokePasswords(ctx context.Context, p *access.Policy, req *AccessRequest, result *Access) error {
	if err := s.planErasure(ctx, p, req, result); err != nil {
		return err
	}
	if err := req.applyPasswords(p, result); err != nil {
		return err
	}
	if _, exists := p.Rules[req.Name]; !exists && result.RemovedPasswords == 0 {
		return errNoSuch("rule", req.Name)
	}
	return nil
}

// mergeLimitRecords leaves one record for the limit of each database that will be erased. Concurrent changes can leave
// several, and erasing only the newest would revive an older limit for the database's next owner.
func mergeLimitRecords(ctx context.Context, node databaseNode, databases []RuleDatabase) error {
	for _, d := range databases {
		if !d.Erased || !d.HasLimit() {
			continue
		}
		if err := node.ChangeLimit(ctx, uint8(d.DB), func(*raftstore.Limit) {}); err != nil {
			return err
		}
	}
	return nil
}

// planErasure sets result.Databases to the databases of the name's rule in p, and marks those that will be erased.
func (s *Server) planErasure(ctx context.Context, p *access.Policy, req *AccessRequest, result *Access) (err error) {
	result.Databases, err = s.describeRemoval(ctx, p, req.Name)
	for i := range result.Databases {
		d := &result.Databases[i]
		d.Erased = d.KeptBecause == ""
		if d.Erased && req.Confirmed != nil && !slices.Contains(req.Confirmed, d.DB) {
			const message = "the rules have changed, so database %d would be erased too; nothing was erased"
			return conflict(fmt.Sprintf(message, d.DB), "Repeat the command.")
		}
	}
	return err
}

// describeRemoval describes the databases of the rule for pattern in p, with the reasons not to erase them.
func (s *Server) describeRemoval(ctx context.Context, p *access.Policy, pattern string) ([]RuleDatabase, error) {
	rule := p.Rules[pattern]
	list, err := s.describeDatabases(ctx, p, pattern, rule.Databases())
	for i := range list {
		switch d := &list[i]; {
		case len(d.OtherRules) > 0:
			d.KeptBecause = "it also belongs to " + strings.Join(d.OtherRules, ", ")
		case !slices.Contains(rule.Write.Databases, d.DB):
			d.KeptBecause = pattern + " could only read it"
		case d.DB == 0 && hasUnrestrictedClients(p):
			d.KeptBecause = "unrestricted clients use it by default"
		}
	}
	return list, err
}

// hasUnrestrictedClients reports whether p lets any client do everything.
func hasUnrestrictedClients(p *access.Policy) bool {
	for _, rule := range p.Rules {
		if rule.All {
			return true
		}
	}
	return !p.DefaultNone
}

// deleteRuleAndData deletes the name's rule from p, and returns the parts that erase its databases.
func (s *Server) deleteRuleAndData(ctx context.Context, node databaseNode, p *access.Policy, req *AccessRequest,
	result *Access) ([]wire.Part, error) {
	if p.CountPasswords()[req.Name] > 0 {
		return nil, conflict(req.Name+" has just been given a password again; nothing was erased",
			"Find out who adds "+req.Name+", and then repeat the command.")
	}
	if _, exists := p.Rules[req.Name]; !exists { // A concurrent request has removed it. checkErased sees the outcome.
		return nil, nil
	}
	if err := s.planErasure(ctx, p, req, result); err != nil {
		return nil, err
	}
	delete(p.Rules, req.Name)
	var flushes, others []wire.Part
	for _, d := range result.Databases {
		if !d.Erased {
			continue
		}
		flushes = append(flushes, wire.Part{Do: wire.DoEmpty, DB: uint8(d.DB)})
		others = append(others, replaceLimit(d, raftstore.Limit{})...)
		if d.DB == 0 {
			functions, err := keepFunctions(ctx, node)
			if err != nil {
				return nil, err
			}
			others = append(others, functions)
		}
	}
	return slices.Concat(flushes, others), nil
}

// keepFunctions returns the part that lets the Redis functions, which all applications share, survive a flush of
// database 0. Its condition fails if they change meanwhile.
func keepFunctions(ctx context.Context, s store.Keyspace) (wire.Part, error) {
	records, err := s.Read(ctx, []store.Name{{Key: internalkey.Functions}}, store.Values)
	if err != nil {
		return wire.Part{}, err
	}
	key, r := []byte(internalkey.Functions), records[0]
	if r.Version == 0 {
		return wire.Part{Do: wire.DoCheck, Key: key, If: wire.Condition{If: wire.IfAbsent}}, nil
	}
	return wire.Part{Do: wire.DoStore, Key: key, If: wire.Condition{If: wire.IfVersion, Version: r.Version},
		Record: wire.Record{Value: r.Value, Type: r.Type, Flags: r.Flags}}, nil
}

// checkErased returns the current policy. It returns an error if an erased database holds keys, but has no new owner.
func (s *Server) checkErased(ctx context.Context, name string, databases []RuleDatabase) (*access.Policy, error) {
	var erased, refilled dblist.Set
	for _, d := range databases {
		if d.Erased {
			erased |= dblist.Of(d.DB)
		}
	}
	// The keys are counted before the policy is read, so that the policy has the rule of any new owner of these keys.
	now, err := s.describeDatabases(ctx, new(access.Policy), "", erased)
	if err != nil {
		return nil, err
	}
	p, err := s.guard.Policy(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range now {
		if d.Keys > 0 {
			refilled |= dblist.Of(d.DB)
		}
	}
	for _, rule := range p.Rules {
		refilled &^= rule.Writable()
	}
	if refilled == 0 {
		return p, nil
	}
	list := dblist.Format(refilled.List())
	return nil, conflict(fmt.Sprintf("the rule for %s is removed, but some of its databases (%s) hold keys again", name,
		list), fmt.Sprintf("An unrestricted client writes there; \"dc_admin clients\" names it. Stop or block it, and "+
		"run \"dc_admin flush records -db %s\".", list))
}
