package main

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/dblimit"
	"github.com/distcache/distcache/wire"
)

func limitCommand() *command {
	return &command{
		name:        "limit",
		operands:    "[list | DB | remove DB]",
		subcommands: []string{"list", "remove"},
		summary:     "limit a database, or protect it from eviction",
		about: `A database at its limit evicts its own keys, starting with the key that expires soonest. A kept
database is never evicted: writes that would exceed its limit fail with OOM. Together, the kept
databases may use 80% of the cluster's limits. Flags that you omit keep their values.

  limit list                      show each database's limits and usage
  limit 1 -max-bytes 2GiB         limit a cache
  limit 2 -max-keys 100000 -keep  limit a job queue, and never evict it
  limit remove 2                  delete the limits, and allow eviction again`,
		flags:       []string{"max-keys", "max-bytes", "keep"},
		timeout:     changeTimeout,
		interrupted: "A change may still take effect: \"" + program + " limit list\" shows whether it did.",
		run:         limit,
	}
}

// limitOptions holds the flags of the command limit.
type limitOptions struct {
	maxKeys  uint64
	maxBytes int64
	keep     bool
}

func (o *limitOptions) addLimitFlags(set *config.Set) {
	set.Group("Flags for limit")
	set.Uint64(&o.maxKeys, math.MaxInt64, "max-keys", "the maximum number of keys; 0 means no limit")
	set.Func("max-bytes", "SIZE", bytesize.Syntax, "", "the maximum total size of keys and values; 0 means no limit",
		func(text string) (err error) {
			o.maxBytes, err = bytesize.Parse(text)
			return err
		})
	set.Bool(&o.keep, "keep", "never evict the database's keys; -keep=false allows eviction again")
}

func limit(ctx context.Context, c *call) error {
	req, err := c.limitRequest()
	if err != nil {
		return err
	}
	result, err := c.node.Limits(ctx, req)
	switch {
	case err != nil:
		return err
	case c.json:
		return c.printJSON(result)
	case len(result.Databases) == 0:
		return c.printSuccess("No database has keys or a limit.")
	}
	_, err = fmt.Fprintln(c.out, strings.Join(databaseTable(result.Databases, math.MaxInt), "\n"))
	for _, w := range result.Warnings {
		fmt.Fprintf(c.stderr, "%s: warning: %s\n", program, sanitize(w))
	}
	return err
}

// limitRequest returns the change that the command line asks for, or nil if it only asks for the list.
func (c *call) limitRequest() (*admin.LimitRequest, error) {
	var req admin.LimitRequest
	operands := c.operands
	remove := len(operands) > 0 && operands[0] == "remove"
	if remove {
		operands = operands[1:]
	}
	if remove || c.given("max-keys") {
		req.MaxKeys = new(int64(c.maxKeys))
	}
	if remove || c.given("max-bytes") {
		req.MaxBytes = &c.maxBytes
	}
	if remove || c.given("keep") {
		req.Keep = &c.keep
	}
	list := !remove && (len(operands) == 0 || len(operands) == 1 && operands[0] == "list")
	db, err := strconv.ParseUint(strings.Join(operands, " "), 10, 8)
	switch given := c.given("max-keys") || c.given("max-bytes") || c.given("keep"); {
	case list && !given:
		return nil, nil
	case err != nil || db >= wire.Databases:
		return nil, config.Usagef("\"limit\" takes list, or one database from 0 to 15, as in \"limit 2 -keep\" or " +
			"\"limit remove 2\"")
	case remove && given:
		return nil, config.Usagef("\"limit remove\" takes no -max-keys, -max-bytes or -keep")
	case !remove && !given:
		return nil, config.Usagef("\"limit %d\" needs at least one of -max-keys, -max-bytes and -keep", db)
	}
	req.DB = new(uint8(db))
	return &req, nil
}

// databaseTable renders a table of the databases, in lines of at most width characters.
func databaseTable(list []dblimit.Database, width int) []string {
	if len(list) == 0 {
		return nil
	}
	rows := [][]string{{"  DB", "KEYS", "MAX KEYS", "SIZE", "MAX SIZE", "POLICY", "EVICTED"}}
	for _, d := range list {
		row := []string{fmt.Sprint(d.DB), fmt.Sprint(d.Keys), "-", bytesize.Format(d.Bytes), "-", "evict",
			fmt.Sprint(d.Evicted)}
		if d.MaxKeys > 0 {
			row[2] = fmt.Sprint(d.MaxKeys)
		}
		if d.MaxBytes > 0 {
			row[4] = bytesize.Format(d.MaxBytes)
		}
		if d.Keep {
			row[5] = "keep"
		}
		rows = append(rows, row)
	}
	return columns(rows, width, 4, 10, 10, 11, 11, 7, 11)
}
