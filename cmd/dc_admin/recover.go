package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

func recoverCommand() *command {
	return &command{
		name:     "recover",
		operands: "-data DIR [-members NAME=HOST:PORT,…] [-yes]",
		summary:  "rebuild a cluster that has lost its quorum from a stopped node's data",
		about: `Use this command when half or more of the voters and their data directories are permanently lost, so
that the rest cannot elect a leader. Choose the node with the newest Raft log entry, stop its
dc_server, and run the command on its machine. Without -yes the command is a dry run: it only
reports what data the node has.

With -yes the node becomes the only member of a cluster with a new cluster ID. Start it as usual, then
start the other nodes with empty data directories and with -cluster or -join; they will join it.
Writes acknowledged after the node's last log entry are lost. If the command is interrupted, run it
again.

Lost changes of the access rules include removals: an erased application returns with its keys. If its
name has gone to a new owner, erase and add it again before you let clients in.

The command also keeps the data of a standalone node whose Raft log, snapshot metadata or node.json
is damaged or missing.

Keep the lost nodes from starting on their old files. A majority of them would form a separate
cluster, and serve outdated data, including deleted sessions.

To keep two survivors, list their names and peer addresses in -members. Stop both, run the same
command on each, and start both. The node with the newer log becomes the leader, and the other
catches up.`,
		flags:   recoverFlags,
		ignores: connectionFlags(),
		run:     recoverNode,
	}
}

type recoverOptions struct {
	members []raftstore.Node
}

func recoverFlags(set *config.Set, o *options) {
	dataDirFlags(set, o)
	set.List("members", "NAME=HOST:PORT,…", "a comma-separated list of NAME=HOST:PORT",
		"the surviving nodes that form the recovered cluster (default: only this node)", o.addSurvivor)
	set.Bool(&o.yes, "yes", "recover the cluster, instead of only reporting what data the node has")
}

// addSurvivor parses one NAME=HOST:PORT item of the -members flag and appends it to o.members.
func (o *recoverOptions) addSurvivor(word string) error {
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
	found, err := offline.Recover(ctx, c.data, c.members, c.yes)
	switch {
	case errors.Is(err, offline.ErrNoHistory):
		return config.Hint(err, "Recover the cluster from a node that was a member of it: \"%s status\" shows what "+
			"data a node has.", program)
	case errors.Is(err, raftstore.ErrLeft):
		return config.Hint(err, "The cluster continued without this node. To join again, "+
			"check that the other nodes have a quorum, then empty %s and start the node.", sanitize(c.data))
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return errors.New("interrupted: nothing was changed")
	case err != nil:
		return explainOfflineError(err, c.data)
	}
	if found.Done {
		defer c.warnOfRecoveredPasswords(found)
	}
	if c.json {
		if err := c.printJSON(found); err != nil || found.Done {
			return err
		}
		return config.ErrAlreadyReported
	}
	if !found.Done {
		fmt.Fprintln(c.out, describeDryRun(found))
		return config.Hint(errors.New("nothing was changed"), "Run it again with -yes to recover the cluster from "+
			"this data.")
	}
	return c.printSuccess("%s", describeRecovery(found))
}

// warnOfRecoveredPasswords tells the operator that the node may have missed a change of passwords.
func (c *call) warnOfRecoveredPasswords(r offline.Recovery) {
	asOf := "this node's last log entry, of " + formatBackupTime(r.Time)
	switch {
	case r.RulesUnread:
		c.warnOfOldPasswords("any passwords that \""+program+" access list\" shows", asOf)
	case len(r.Passwords) > 0:
		c.warnOfOldPasswords(passwordsOf(r.Passwords), asOf)
	}
}

// describeDryRun returns the output of "recover" without -yes: the data that the node has, and what a recovery would
// lose.
func describeDryRun(r offline.Recovery) string {
	left := slices.DeleteFunc(slices.Clone(r.Before), func(n string) bool { return slices.Contains(r.Members, n) })
	text := fmt.Sprintf("%s (%s) was a member of a cluster of %s.\nIt has %d sessions and records, up to log entry "+
		"%d of term %d, "+
		"written at %s.\n", r.Node, r.ID, strings.Join(r.Before, ", "), r.Sessions, r.LastIndex, r.LastTerm,
		formatTimeAgo(r.Time))
	text += "Writes acknowledged after that entry will be lost: sessions added later will be missing, and\nsessions " +
		"removed later will reappear until they expire."
	if len(r.Passwords) > 0 {
		text += "\nLater changes to " + sanitize(passwordsOf(r.Passwords)) + " will be lost too."
	}
	if r.Removed {
		text += "\nThe node was removed from its cluster: make sure that the other nodes are no longer running."
	}
	if len(left) > 0 {
		text += fmt.Sprintf("\nThe data on %s will be abandoned: make sure that no clients are still served there.",
			strings.Join(left, ", "))
	}
	return text
}

// keepOldNodesDown is the warning that ends the output of a recovery.
const keepOldNodesDown = "\nKeep any lost nodes from starting on their old files: a majority of them would serve " +
	"outdated data."

func describeRecovery(r offline.Recovery) string {
	if len(r.Members) > 1 {
		return fmt.Sprintf("Recovered %s with %d sessions and records, up to log entry %d of term %d, in a cluster "+
			"of %s.\nRun the same command on each of these nodes and start them. Then start the other nodes with "+
			"empty data directories."+keepOldNodesDown,
			r.Node, r.Sessions, r.LastIndex, r.LastTerm, strings.Join(r.Members, ", "))
	}
	return fmt.Sprintf("Recovered %s with %d sessions and records, as the only member of its cluster.\nStart it as "+
		"usual. Then start the other nodes with empty data directories; they will join it."+keepOldNodesDown,
		r.Node, r.Sessions)
}

// formatTimeAgo formats t as a date and time, followed by how long ago that was.
func formatTimeAgo(t time.Time) string {
	ago := max(0, time.Since(t))
	return fmt.Sprintf("%s, %s ago", t.Format(time.DateTime), formatSeconds(int64(ago.Seconds())))
}
