package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/raftstore"
)

// exportAccess implements "access export".
func (c *call) exportAccess(ctx context.Context) error {
	if len(c.operands) > 1 || c.json {
		return config.Usagef("\"access export\" prints YAML, and takes no arguments, as in: access export >access.yaml")
	}
	c.interrupted = ""
	rules, err := c.node.Access(ctx, admin.AccessRequest{Do: "list"})
	if err != nil {
		return err
	}
	limits, err := c.node.Limits(ctx, nil)
	if err != nil {
		return err
	}
	text, err := formatAccessFile(&rules, limits.Databases)
	if err != nil {
		return err
	}
	if len(rules.Blocked) > 0 {
		c.warnf("the file has no blocks, but this cluster blocks %s.", strings.Join(rules.Blocked, ", "))
	}
	_, err = io.WriteString(c.out, text)
	return err
}

// formatAccessFile returns the file that describes the rules of p and the limits of databases.
func formatAccessFile(p *admin.Access, databases raftstore.Databases) (string, error) {
	var applications, rules, passwords, limits string
	var taken dblist.Set // the databases of the applications
	for _, name := range slices.Sorted(maps.Keys(p.Rules)) {
		rule := p.Rules[name].Sorted()
		isPlain := rule.IsApplication() && rule.Equal(access.ApplicationRule(rule.Write.Databases))
		switch {
		case rule.CheckPasswords:
			return "", config.Hint(fmt.Errorf("the rule for %s has -check-passwords, which the file cannot state",
				sanitize(name)), "Replace the rule with one that has -serves; \"%s check\" says how.", program)
		case isPlain && access.CheckPasswordName(name) == nil && taken&rule.Writable() == 0:
			applications += "  " + formatName(name) + ":\n"
			for i, db := range rule.Write.Databases {
				limit := admin.FindDatabase(databases, uint8(db)).Limit
				fields := append([]field{{"db", new(int64(db))}}, limitFields(&limit)...)
				applications += fmt.Sprintf("    %-7s %s\n", databaseUses[i]+":", formatFields(fields))
			}
			taken |= rule.Writable()
		default:
			rules += fmt.Sprintf("  %s: %s\n", formatName(name), formatFields(ruleFields(&rule)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Passwords)) {
		if _, hasRule := p.Rules[name]; !hasRule {
			passwords += "  " + formatName(name) + ": {}\n"
		}
	}
	for _, d := range databases {
		if !taken.Has(d.DB) && d.Limit != (raftstore.Limit{}) {
			limits += fmt.Sprintf("  %d: %s\n", d.DB, formatFields(limitFields(&d.Limit)))
		}
	}
	byDefault := "all"
	if p.DefaultNone {
		byDefault = "none"
	}
	return fmt.Sprintf("version: %d\ndefault: %s\n", accessFileVersion, byDefault) +
		formatSection("applications", applications) + formatSection("rules", rules) +
		formatSection("passwords", passwords) + formatSection("limits", limits), nil
}

func formatSection(key, entries string) string {
	if entries == "" {
		return ""
	}
	return key + ":\n" + entries
}

// needsQuotes matches the names that some YAML tool would not read as a string.
var needsQuotes = regexp.MustCompile(`(?i)^[^a-z]|\*|^(null|true|false|yes|no|on|off|y|n)$`)

func formatName(name string) string {
	if needsQuotes.MatchString(name) {
		return strconv.Quote(name)
	}
	return name
}
