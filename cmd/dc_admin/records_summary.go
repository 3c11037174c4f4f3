package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"text/tabwriter"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/base/bytesize"
)

// defaultSummaryLimit is the number of prefixes per database that "records -summary" shows without -limit.
const defaultSummaryLimit = 20

// summarizeRecords implements "records -summary".
func (c *call) summarizeRecords(prefix string) error {
	db, err := c.optionalDatabase("records")
	if err != nil {
		return err
	}
	limit := defaultSummaryLimit
	if c.set.Given("limit") {
		limit = int(c.maxRecords)
	}
	if !c.set.Given("timeout") { // The time grows with the number of keys.
		c.timeout = admin.KeySummaryTimeout + readTimeout
	}
	ctx, cancel := context.WithTimeout(c.untimed, c.timeout)
	defer cancel()
	summary, err := c.node.KeySummary(ctx, db, prefix, limit)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(summary)
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "DB\tPREFIX\tKEYS\tSIZE\tLARGEST KEY")
	for _, g := range summary.Groups {
		fmt.Fprintf(tw, "%d\t%s\t%d\t%s\t%s (%s)\n", g.DB, prefixLabel(g.Prefix, prefix), g.Keys,
			bytesize.Format(g.Bytes), quoteHex(g.LargestKey), bytesize.Format(g.LargestBytes))
	}
	fmt.Fprintf(tw, "\t(total)\t%d\t%s\n", summary.Keys, bytesize.Format(summary.Bytes))
	return tw.Flush()
}

// prefixLabel returns the text for a group of keys whose prefix is given in hex. All keys have the prefix common.
func prefixLabel(digits, common string) string {
	if digits == hex.EncodeToString([]byte(common)) {
		return "(other)"
	}
	return quoteHex(digits)
}
