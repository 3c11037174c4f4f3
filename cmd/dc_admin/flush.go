package main

import (
	"context"
	"fmt"

	"github.com/distcache/distcache/internal/app/config"
)

func flushCommand() *command {
	return &command{
		name:        "flush",
		operands:    "sessions|records -yes",
		subcommands: []string{"sessions", "records"},
		summary:     "drop all TLS sessions, or all records, on all nodes",
		about: `"flush sessions" drops all TLS sessions of the cluster at once, as after a key was leaked: when the
command has succeeded, no client resumes any of them. Each of them makes a full handshake, so expect
the load of that. Records stay.

"flush records" drops all that programs keep there as in memcached or Redis, such as logins, locks and
counters. Sessions and ticket keys stay.

-yes says that you mean it; on a terminal it asks.`,
		flags:   []string{"yes"},
		timeout: changeTimeout,
		interrupted: "They may be dropped or not: \"" + program + " status\" shows how many there are. To be sure, " +
			"flush again.",
		run: flush,
	}
}

func flush(ctx context.Context, c *call) error {
	if len(c.operands) != 1 || c.operands[0] != "sessions" && c.operands[0] != "records" {
		return config.Usagef("flush takes what it is to drop: sessions or records")
	}
	what, records := c.operands[0], c.operands[0] == "records"
	if !c.yes {
		s, err := c.node.Status(ctx)
		if err != nil {
			return err
		}
		does := fmt.Sprintf("flush sessions drops all %d TLS sessions", s.Sessions-s.Records)
		if records {
			does = fmt.Sprintf("flush records drops all %d records, such as logins and locks", s.Records)
		}
		if c.promptInput == nil {
			return config.Usagef("%s: -yes says that you mean it", does)
		}
		if err := c.confirm(does + "."); err != nil {
			return err
		}
	}
	n, err := c.node.Flush(ctx, records)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(map[string]int{what: n})
	}
	return c.printSuccess("All %d %s are dropped.", n, what)
}
