package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/raftstore"
)

func recoverCommand() *command {
	return &command{
		name:     "recover",
		operands: "-data DIR [-members NAME=HOST:PORT,…] [-yes]",
		summary:  "have a cluster that lost its majority go on from what a stopped node has",
		about: `For a cluster that has lost half of its voters or more for good, with their directories: the others
can't elect a leader any more. Run this on the machine of the node that has the latest log entry, while
its dc_server is stopped. Without -yes it only says what the node has, and changes nothing.

With -yes the node becomes the only member of its cluster. Start it as ever, and then the others, with
empty directories: they join it. What was acknowledged after the node's last log entry is lost. An
interruption leaves the node as it was, or recovered.

Be sure that the lost nodes are gone. One that comes back finds out that it is no member any more, and
ends with status 3. But a majority of them would go on as a cluster of its own.

-members keeps two survivors, at these addresses. Stop both, run the same command on each, and start
both: the one whose last entry is the later leads, and the other gets what it lacks.`,
		flags: []string{"data", "members", "yes"},
		run:   recoverNode,
	}
}

// addSurvivor takes a word of -members.
func (o *options) addSurvivor(word string) error {
	name, address, ok := strings.Cut(word, "=")
	if !ok || name == "" {
		return fmt.Errorf("%q is not NAME=HOST:PORT", word)
	}
	address, err := config.ParseHostPort(address, false)
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	o.members = append(o.members, raftstore.Node{Name: name, Address: address})
	return nil
}

func recoverNode(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("recover"); err != nil {
		return err
	}
	found, err := raftstore.Recover(ctx, c.data, c.members, c.yes)
	switch {
	case errors.Is(err, raftstore.ErrNoHistory):
		return config.Hint(err, "Recover the cluster from a node that was a member of it: \"%s status\" shows what "+
			"one has.", program)
	case errors.Is(err, raftstore.ErrLeft):
		return config.Hint(err, "Its cluster went on without it. To join again, empty %s and start it.", sanitize(c.data))
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return errors.New("interrupted: nothing was changed")
	case err != nil:
		return explainOfflineError(err, c.data)
	}
	if c.json {
		if err := c.printJSON(found); err != nil || found.Done {
			return err
		}
		return config.ErrAlreadyReported
	}
	if !found.Done {
		fmt.Fprintln(c.out, describeDryRun(found))
		return config.Hint(errors.New("nothing was changed"), "Run it again with -yes to go on from there.")
	}
	return c.printSuccess("%s", describeRecovery(found))
}

// describeDryRun says what a node has, and what would become of it.
func describeDryRun(r raftstore.Recovery) string {
	left := slices.DeleteFunc(slices.Clone(r.Before), func(n string) bool { return slices.Contains(r.Members, n) })
	text := fmt.Sprintf("%s (%s) was a member of a cluster of %s.\nIt has %d sessions and records, up to log entry "+
		"%d of term %d, of %s.\n", r.Node, r.ID, strings.Join(r.Before, ", "), r.Sessions, r.LastIndex, r.LastTerm,
		formatTimeAgo(r.Time))
	text += "What was acknowledged after that entry is lost: sessions added since will be missing, and those removed " +
		"since\nwill be there again until they expire."
	if r.Removed {
		text += "\nThe node was removed from its cluster: be sure that the others do not go on without it."
	}
	if len(left) > 0 {
		text += fmt.Sprintf("\nWhat %s had will count no more: be sure that nobody is served from there.",
			strings.Join(left, ", "))
	}
	return text
}

func describeRecovery(r raftstore.Recovery) string {
	if len(r.Members) > 1 {
		return fmt.Sprintf("%s goes on with %d sessions and records, up to log entry %d of term %d, in a cluster "+
			"of %s.\n"+
			"Say the same on each of them, then start them; then start the other nodes, with empty directories.",
			r.Node, r.Sessions, r.LastIndex, r.LastTerm, strings.Join(r.Members, ", "))
	}
	return fmt.Sprintf("%s goes on with %d sessions and records, as the only member of its cluster.\n"+
		"Start it as ever, then the other nodes, with empty directories: they join it.", r.Node, r.Sessions)
}

// when says when something was, and how long ago.
func formatTimeAgo(t time.Time) string {
	ago := max(0, time.Since(t))
	return fmt.Sprintf("%s, %s ago", t.Format(time.DateTime), formatSeconds(int64(ago.Seconds())))
}
