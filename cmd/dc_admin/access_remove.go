package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/access"
)

// This file implements what "access remove NAME" does beyond sending its request.

// eraseApplication sends req, a "remove" with Erase, once the user has confirmed it.
func (c *call) eraseApplication(ctx context.Context, req admin.AccessRequest) error {
	erase := func(ctx context.Context) error { return c.sendErasure(ctx, req) }
	if c.yes {
		return erase(ctx)
	}
	dryRun := req
	dryRun.DryRun = true
	c.interrupted = "Nothing was changed."
	plan, err := c.node.Access(ctx, dryRun)
	if err != nil {
		return err
	}
	req.Confirmed = []int{}
	var keys int64
	for _, d := range plan.Databases {
		if d.Erased {
			req.Confirmed = append(req.Confirmed, d.DB)
			keys += d.Keys
		}
	}
	does := fmt.Sprintf("access remove -erase deletes the rule and the passwords of %s, but no keys", req.Name)
	if len(req.Confirmed) > 0 {
		does = fmt.Sprintf("access remove -erase deletes %s, with %s in %s", req.Name, countKeys(keys),
			describeDatabases(req.Confirmed))
	}
	if c.promptInput == nil {
		return config.Usagef("%s: add -yes to confirm", does)
	}
	return c.confirm(ctx, does+".", erase)
}

// sendErasure sends req, and prints the result.
func (c *call) sendErasure(ctx context.Context, req admin.AccessRequest) error {
	c.interrupted = ""
	result, err := c.node.Access(ctx, req)
	if err == nil {
		return c.reportAccess(ctx, req, &result)
	}
	if mayBeUnfinished(err) {
		c.warnf("%s may have lost its passwords, but not its keys. Repeat the command to finish it. If it then finds "+
			"no rule, the keys are erased too.", req.Name)
	}
	return err
}

// mayBeUnfinished reports whether a request that has failed with err may have had a part of its effect, and the node
// has not said which.
func mayBeUnfinished(err error) bool {
	if refusal, ok := errors.AsType[*admin.Error](err); ok {
		return refusal.Code >= http.StatusInternalServerError
	}
	return !errors.Is(err, admin.ErrUnreachable) && !errors.Is(err, admin.ErrProxy)
}

// warnOfServingProxies warns of each rule in p whose -serves lists name, which has been removed.
func (c *call) warnOfServingProxies(name string, p *access.Policy) {
	for _, proxy := range slices.Sorted(maps.Keys(p.Rules)) {
		rule := p.Rules[proxy]
		if !slices.Contains(rule.Serves, name) {
			continue
		}
		rule.Serves = slices.DeleteFunc(slices.Clone(rule.Serves), func(served string) bool { return served == name })
		command := allowCommand(proxy, rule)
		if len(rule.Flags()) == 0 { // "access allow" needs a flag. Without a rule, the default might allow everything.
			command += " -all=false"
		}
		c.warnf("%s still lists %s in -serves, so it will serve the next owner of that name. To prevent that, run: %s",
			proxy, name, command)
	}
}
