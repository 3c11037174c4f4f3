package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// Applying a whole configuration
//
// POST /v1/access/apply has these invariants:
//
//  1. The rules, the passwords and the limits are one commit, with a compare-and-swap on the policy. A request that
//     would change nothing commits nothing. Test: TestApplyIsOneCommit.
//  2. It changes no block and erases no key. It changes only the limits that it lists. Test: TestApplyPrunes.
//  3. A change that could lock a client out, lose keys or expose them is a risk. The request fails unless it confirms
//     all its risks; see rules_risks.go. Test: TestApplyRisks.
//  4. A database does not lose one owner and gain another in the same commit. A proxy has the rights of both, and may
//     follow the old rules for another lease, so the old owner's writes could reach the new owner. No confirmation
//     allows that. Test: TestApplyRefusals.

const (
	applyPath = "/v1/access/apply"
	// maxApplyBody leaves room for the largest policy, with passwords that are longer than their digests.
	maxApplyBody = 2 * wire.MaxValue
)

// An ApplyRequest is the body of POST /v1/access/apply. A name is in the request if it is a key of Rules or Passwords.
// Such a name gets exactly the request's rule, or none.
type ApplyRequest struct {
	Default string                 `json:"default"` // "all" or "none"
	Rules   map[string]access.Rule `json:"rules"`
	// Passwords lists all passwords of a name, the main one first. Without a list, the name keeps its passwords.
	Passwords map[string][]string     `json:"passwords,omitempty"`
	Limits    map[int]raftstore.Limit `json:"limits,omitempty"` // by database
	// Prune removes the rules and the passwords of the names that are not in the request.
	Prune  bool `json:"prune,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
	// Confirmed lists the names whose risks are accepted. ConfirmAll accepts all risks.
	Confirmed  []string `json:"confirmed,omitempty"`
	ConfirmAll bool     `json:"confirm_all,omitempty"`
}

// String formats the request for the audit log, without its passwords. The log gets the changes once they are made.
func (req ApplyRequest) String() string {
	return fmt.Sprintf("default=%.10s rules=%d limits=%d prune=%t dry_run=%t confirmed=%.100q confirm_all=%t",
		req.Default, len(req.Rules), len(req.Limits), req.Prune, req.DryRun, req.Confirmed, req.ConfirmAll)
}

// Check returns an error if req is invalid, whatever the cluster's state is.
func (req *ApplyRequest) Check() error {
	if err := CheckDefault(req.Default); err != nil {
		return err
	}
	if len(req.Rules) == 0 {
		return errors.New(`there is no application and no rule; to delete all rules, use "dc_admin access reset"`)
	}
	for pattern, rule := range req.Rules {
		if err := cmp.Or(access.CheckPattern(pattern), rule.Check()); err != nil {
			return fmt.Errorf("the rule for %.100s: %w", pattern, err)
		}
	}
	for name, list := range req.Passwords {
		err := access.CheckPasswordName(name)
		if err == nil && len(list) > 0 {
			err = access.CheckPasswords(list)
		}
		if err != nil {
			return fmt.Errorf("the passwords of %.100s: %w", name, err)
		}
	}
	for db, l := range req.Limits {
		if db < 0 || db >= wire.Databases || l.MaxKeys < 0 || l.MaxBytes < 0 {
			return fmt.Errorf("the limit of database %d: use a database from 0 to 63, and no negative number", db)
		}
	}
	return nil
}

// has reports whether name is in the request.
func (req *ApplyRequest) has(name string) bool {
	_, hasRule := req.Rules[name]
	_, hasPasswords := req.Passwords[name]
	return hasRule || hasPasswords
}

// Applied is the response of POST /v1/access/apply. Its lists are never nil.
type Applied struct {
	Changed bool     `json:"changed"` // Changed is true if there are changes, even in a dry run.
	Changes []string `json:"changes"` // one line per change
	// Unlisted has the names, and the limits such as "db7", that stay although they are not in the request.
	Unlisted []string `json:"unlisted"`
	Warnings []string `json:"warnings"` // Warnings includes the confirmed risks.
	// Refusal is the error with which the request would fail for its unconfirmed risks. Only a dry run sets it.
	Refusal *Error `json:"refusal,omitempty"`
}

// applyAccess serves POST /v1/access/apply.
func (s *Server) applyAccess(ctx context.Context, req ApplyRequest) (any, error) {
	node, ok := s.node.(databaseNode)
	if !ok || s.guard == nil {
		return nil, errNoRules
	}
	if err := req.Check(); err != nil {
		return nil, badRequest(err.Error())
	}
	state := clusterState{status: s.node.Status(), memcached: s.MemcachedDatabases,
		checksPasswords: len(s.PasswordAddresses) > 0}
	state.clients, state.missing = s.guard.Usage(ctx)
	var pl *plan
	_, err := s.guard.ChangeWithData(ctx, node, func(p *access.Policy) (_ []wire.Part, err error) {
		if state.databases, err = node.Databases(ctx); err != nil {
			return nil, err
		}
		switch pl, err = newPlan(&req, p, state); {
		case err != nil:
			return nil, err
		case req.DryRun || !pl.Changed:
			return nil, errNoCommit
		case pl.Refusal != nil:
			return nil, pl.Refusal
		}
		return pl.parts, nil
	})
	if err != nil && err != errNoCommit {
		return nil, explainAccessError(err)
	}
	if req.DryRun {
		return pl.Applied, nil
	}
	if pl.Changed {
		s.log.Info("access rules and limits changed", "changes", strings.Join(pl.Changes, "; "))
	}
	return pl.Applied, s.finishApply(ctx, node, pl)
}

// finishApply does what follows the commit of pl. It waits for the lease even if nothing has changed, because the same
// request may have just been committed through another node.
func (s *Server) finishApply(ctx context.Context, node databaseNode, pl *plan) error {
	await := awaitLease
	if revokesWrites(pl.before, pl.after) {
		await = s.awaitWrites
	}
	if err := await(ctx); err != nil {
		return err
	}
	for pattern, old := range pl.before.Rules {
		if old.PrivateChannels && !pl.after.Rules[pattern].PrivateChannels {
			if err := s.guard.ForgetSubscribers(ctx, pattern); err != nil {
				return err
			}
		}
	}
	// Concurrent changes can leave several records for one limit, and erasing the newest record revives another.
	// ChangeLimit erases them all, and commits nothing if there is none.
	for _, db := range pl.unlimited {
		if err := node.ChangeLimit(ctx, db, func(l *raftstore.Limit) { *l = raftstore.Limit{} }); err != nil {
			return err
		}
	}
	return nil
}

// ApplyAccess sends req, and returns what it has changed.
func (c *Client) ApplyAccess(ctx context.Context, req ApplyRequest) (result Applied, err error) {
	err = c.call(ctx, http.MethodPost, applyPath, req, &result)
	return result, err
}

// sortedKeys returns the keys of a and b, in sorted order and without repetitions.
func sortedKeys[A, B any](a map[string]A, b map[string]B) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
