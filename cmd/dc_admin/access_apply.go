package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
)

// applyAccess implements "access apply FILE". The node checks and makes all changes, in one commit.
func (c *call) applyAccess(ctx context.Context) error {
	if len(c.operands) != 2 {
		return config.Usagef("\"access apply\" takes one file, as in: access apply access.yaml -yes=shop,blog")
	}
	req, err := readAccessFile(c.operands[1])
	if err != nil {
		return &config.StatusError{Err: err, Status: exitUsage}
	}
	req.Prune, req.DryRun = c.prune, c.dryRun
	if c.yesText == "true" { // Other spellings, such as "on" and "1", are valid names.
		req.ConfirmAll = true
	} else {
		req.Confirmed = config.Words(c.yesText)
	}
	c.interrupted = "Repeat the command to finish it."
	result, err := c.node.ApplyAccess(ctx, *req)
	if err != nil {
		return err
	}
	if err := c.printApplied(&result); err != nil {
		return err
	}
	for _, warning := range result.Warnings {
		c.warnf("%s.", warning)
	}
	if result.Refusal != nil {
		return result.Refusal
	}
	return nil
}

// exitUsage is the exit status for an invalid command line or file.
const exitUsage = 2

func (c *call) printApplied(result *admin.Applied) error {
	if c.json {
		return c.printJSON(result)
	}
	var text strings.Builder
	for _, change := range result.Changes {
		fmt.Fprintln(&text, sanitize(change))
	}
	if len(result.Unlisted) > 0 {
		names := sanitize(strings.Join(result.Unlisted, ", "))
		fmt.Fprintf(&text, "Not in the file, and left as they are: %s.\n", names)
	}
	switch {
	case !result.Changed:
		text.WriteString("The cluster matches the file; nothing was changed.")
	case c.dryRun:
		text.WriteString("This was a dry run; nothing was changed.")
	default:
		text.WriteString("The changes are in effect.")
	}
	return c.printSuccess("%s", &text)
}
