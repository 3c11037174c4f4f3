package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/raftstore"
)

func checkCommand() *command {
	return &command{
		name:    "check",
		summary: "whether this node and its cluster are well, for cron and monitoring",
		about: `Prints nothing and exits with status 0 when all is well. Otherwise it prints a line for each problem
and exits with status 1. Problems are

  a cluster without a leader, which has two seconds to elect one
  members whose data differ
  wrong clocks
  an upgrade that has been unfinished for an hour
  a member that does not answer, does not vote or is not ready
  a member with another version than this node's
  a disk that is nearly full or slow
  a certificate that is about to expire, or a new one that was refused
  a seal key that does not fit the other nodes'
  a peer port that anybody can use

With -alive or -ready it looks at this process alone, for the health checks of containers.

A dc_client can be asked as well: -connect takes its -admin address.`,
		flags:   []string{"alive", "ready"},
		timeout: readTimeout,
		run:     check,
	}
}

// The kinds of problems that only check finds; package admin has the others.
const (
	kindError    = "error"     // the node that was asked does not answer, or answers with an error
	kindNotAlive = "not-alive" // the node that was asked, with -alive
)

func check(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("check"); err != nil {
		return err
	}
	ask := c.checkCluster
	if c.alive || c.ready {
		ask = c.checkProcess
	}
	found, err := ask(ctx)
	if errors.Is(err, context.Canceled) {
		return err
	}
	if err = c.explain(err); err != nil {
		found = append(found, loadstats.Problem{Kind: kindError, Text: err.Error()})
	}
	if c.json {
		err = c.printJSON(struct {
			OK       bool                `json:"ok"`
			Problems []loadstats.Problem `json:"problems"`
		}{len(found) == 0, append([]loadstats.Problem{}, found...)})
	} else {
		for _, p := range found {
			_, err = fmt.Fprintln(c.out, problemLine(p))
		}
	}
	if err == nil && len(found) > 0 {
		err = config.ErrAlreadyReported
	}
	return err
}

// problemLine returns a problem as one line.
func problemLine(p loadstats.Problem) string {
	text := sanitize(strings.ReplaceAll(p.Text, "\n", "; "))
	if p.Node == "" {
		return text
	}
	return sanitize(p.Node) + ": " + text
}

// own asks one process about itself, and nothing else.
func (c *call) checkProcess(ctx context.Context) ([]loadstats.Problem, error) {
	kind, text, ask := admin.NotReady, "not ready: ", c.node.Ready
	if c.alive {
		kind, text, ask = kindNotAlive, "not alive: ", c.node.Alive
	}
	why, err := ask(ctx)
	if why == "" {
		return nil, err
	}
	return []loadstats.Problem{{Kind: kind, Text: text + why}}, err
}

// problems asks the node what is not well. After an error the list may be incomplete.
func (c *call) checkCluster(ctx context.Context) ([]loadstats.Problem, error) {
	s, err := c.node.Status(ctx)
	if errors.Is(err, admin.ErrProxy) {
		p, err := c.node.Proxy(ctx)
		return p.Problems, err
	}
	if err == nil && admin.Leaderless(s) && c.waitForNewLeader(ctx, "") != "" {
		s, err = c.node.Status(ctx)
	}
	var members []raftstore.Member
	if err == nil && s.Role != admin.RoleMemory {
		members, err = c.node.Members(ctx)
	}
	found := admin.Problems(s, members)
	if err != nil {
		return found, err
	}
	why, err := c.node.Ready(ctx)
	if why != "" && raftstore.MajorityLost(members) != nil {
		why = "no leader" // the first line says all
	}
	if why != "" {
		at := 0
		if len(found) > 0 && found[0].Kind == admin.NoLeader {
			at = 1
		}
		found = slices.Insert(found, at, loadstats.Problem{Node: s.Node, Kind: admin.NotReady, Text: "not ready: " + why})
	}
	return found, err
}
