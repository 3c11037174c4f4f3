package main

import (
	"cmp"
	"context"
	"fmt"
	"text/tabwriter"

	"github.com/distcache/distcache/raftstore"
)

func membersCommand() *command {
	return &command{
		name:    "members",
		summary: "list the nodes of the cluster",
		about: `Lists the cluster's nodes as this node sees them. LAG is the number of Raft log entries by which a
node is behind. A node that did not respond shows dashes. Lines below the table explain why a node
is unreachable or not serving.`,
		timeout: readTimeout,
		run:     members,
	}
}

func members(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("members"); err != nil {
		return err
	}
	list, err := c.node.Members(ctx)
	if err != nil {
		return err
	}
	if c.json {
		if list == nil {
			list = []raftstore.Member{}
		}
		return c.printJSON(list)
	}
	s, err := c.node.Status(ctx)
	if err != nil {
		return err
	}
	c.printNoLeader(s, list)
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "NAME\tADDRESS\tVOTER\tSTATE\tAPPLIED\tLAG\tSESSIONS\tVERSION\tUPTIME\tRECORDS\tCLUSTER")
	for _, m := range list {
		voter, up := "no", "-"
		if m.Version != "" {
			up = formatSeconds(m.Uptime)
		}
		known := fmt.Sprintf("%d\t%d\t%d\t%s\t%s\t%d\t%s", m.Applied, m.Lag, m.Sessions-m.Records, orDash(m.Version),
			up, m.Records, orDash(m.ClusterID))
		if m.Voter {
			voter = "yes"
		}
		if m.Error != "" || m.Role == raftstore.RoleUnreachable {
			known = "-\t-\t-\t-\t-\t-\t-"
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", sanitize(m.Name), orDash(m.Address), voter, orDash(string(m.Role)),
			known)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	gap := "\n"
	for _, m := range list {
		if why := cmp.Or(m.Error, m.Reason); why != "" {
			fmt.Fprintf(c.out, "%s%s: %s\n", gap, sanitize(m.Name), sanitize(why))
			gap = ""
		}
	}
	return nil
}
