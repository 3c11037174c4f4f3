package main

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
)

// This file prints access rules, and the results of their changes.

// printAccess reports the result of req.
func (c *call) printAccess(req admin.AccessRequest, result *admin.Access) error {
	switch {
	case req.Do == "list" && req.Name == "":
		return c.printRules(result)
	case req.Do == "password", req.Do == "list" && result.Passwords[req.Name] > 0:
		return c.printSuccess("%s", describePasswords(req.Name, result))
	case req.Do == "reset":
		return c.printSuccess("There are no access rules, so every client may do everything.")
	case req.Do == "default":
		return c.printSuccess("Clients without a rule may do %s.", describeRule(access.Rule{All: !result.DefaultNone}))
	}
	var text string
	pattern, rule := result.RuleFor(req.Name)
	switch block := result.BlockFor(req.Name); {
	case block == req.Name:
		text = req.Name + " is blocked."
	case block != "":
		text = fmt.Sprintf("%s is blocked by %s.", req.Name, block)
	case req.Do == "unblock":
		text = req.Name + " is no longer blocked."
	case pattern == req.Name:
		text = fmt.Sprintf("%s may use: %s.", req.Name, describeRule(rule))
	default:
		text = fmt.Sprintf("%s may use: %s (from %s).", req.Name, describeRule(rule), cmp.Or(pattern, "the default"))
	}
	if n := result.RemovedPasswords; n > 0 { // The text would read as if a password still worked.
		text = fmt.Sprintf("Removed %s and its %s.\nWith a certificate, %s", req.Name, countPasswords(n), text)
	}
	if req.Do == "remove" {
		text += describeRemovedDatabases(result.Databases)
	}
	if old := result.Replaced; old != nil && !reflect.DeepEqual(*old, rule) {
		text += fmt.Sprintf("\nThe previous rule allowed: %s.", describeRule(*old))
	}
	if req.Do == "allow" && !result.DefaultNone {
		text += "\nClients without a rule may still do everything, until you run \"" + program +
			" access default none\"."
	}
	return c.printSuccess("%s", text)
}

func (c *call) printRules(p *admin.Access) error {
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "NAME\tMAY USE")
	for _, pattern := range p.Blocked {
		fmt.Fprintf(tw, "%s\tnothing (blocked)\n", sanitize(pattern))
	}
	for _, pattern := range slices.Sorted(maps.Keys(p.Rules)) {
		text := describeRule(p.Rules[pattern])
		if p.BlockFor(pattern) != "" {
			text += " (once it is unblocked)"
		}
		fmt.Fprintf(tw, "%s\t%s\n", sanitize(pattern), text)
	}
	fmt.Fprintf(tw, "(default)\t%s\n", describeRule(access.Rule{All: !p.DefaultNone}))
	if len(p.Passwords) > 0 {
		fmt.Fprintln(tw, "\nNAME\tPASSWORDS\tMAY USE")
	}
	for _, name := range slices.Sorted(maps.Keys(p.Passwords)) {
		fmt.Fprintf(tw, "%s\t%d\t%s\n", sanitize(name), p.Passwords[name], describePasswordRule(&p.Policy, name))
	}
	return tw.Flush()
}

// describeRule returns "everything", "nothing", or the flags with which "access allow" sets r.
func describeRule(r access.Rule) string {
	if r.All {
		return "everything"
	}
	return cmp.Or(sanitize(strings.Join(r.Flags(), " ")), "nothing")
}
