package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/tls/tickets"
)

// ticketOptions are the flags of tickets create and rotate.
type ticketOptions struct {
	every   time.Duration
	life    time.Duration
	dropOld bool
}

func ticketsCommand() *command {
	return &command{
		name:        "tickets",
		operands:    "[NAME | create NAME | rotate NAME | delete NAME]",
		subcommands: []string{"create", "rotate", "delete"},
		summary:     "keys of TLS session tickets, which servers share",
		about: `With the same keys, each server of a fleet resumes the TLS sessions that another negotiated. The
cluster keeps them as named sets and makes new ones in time; dc_client -tickets brings them to the
servers on its machine.

  tickets                        the sets
  tickets web                    one, and which machines have which key
  tickets create web             make one; -every and -life are the keys' times
  tickets rotate web             the next key encrypts once all machines have it
  tickets rotate web -drop-old   after a leak: new keys; no older ticket resumes
  tickets delete web             servers get random keys of their own in minutes

The keys themselves are never shown.`,
		flags:   []string{"every", "life", "drop-old"},
		timeout: changeTimeout,
		run:     ticketKeys,
	}
}

func ticketKeys(ctx context.Context, c *call) error {
	verb, name := "", ""
	if len(c.operands) > 0 {
		name = c.operands[0]
	}
	if slices.Contains(ticketsCommand().subcommands, name) {
		if verb, name = name, ""; len(c.operands) == 2 {
			name = c.operands[1]
		}
	}
	switch {
	case len(c.operands) > 2, verb == "" && len(c.operands) > 1, verb != "" && name == "":
		return config.Usagef("tickets takes nothing, the name of a set, or create, rotate or delete and a name")
	case name != "":
		if err := tickets.CheckName(name); err != nil {
			return config.Usagef("%w", err)
		}
	}
	switch verb {
	case "create":
		if err := tickets.CheckTimes(c.every, c.life); err != nil {
			return config.Usagef("%w", err)
		}
		if err := c.node.CreateTickets(ctx, name, c.every, c.life); err != nil {
			return err
		}
		if !c.json {
			fmt.Fprint(c.stderr, keyLimitWarnings(c.every, c.life))
		}
		return c.printSuccess("The set %s is there. \"dc_client -tickets %[1]s=FORMAT:FILE\" brings its keys to servers.", name)
	case "rotate":
		if err := c.node.RotateTickets(ctx, name, c.dropOld); err != nil {
			return err
		}
		if c.dropOld {
			return c.printSuccess("All keys of %s are new. Servers have them within minutes; no ticket from before resumes "+
				"then.",
				name)
		}
		return c.printSuccess("The next key of %s encrypts within minutes.", name)
	case "delete":
		if err := c.node.DeleteTickets(ctx, name); err != nil {
			return err
		}
		return c.printSuccess("The set %s is deleted. Servers get random keys, each its own, within minutes.", name)
	}
	return c.showTickets(ctx, name)
}

// keyLimitWarnings names the servers that can't resume tickets for their whole life, as they have too few keys for that.
func keyLimitWarnings(every, life time.Duration) string {
	by := map[int][]string{}
	for i := range tickets.Formats {
		f := &tickets.Formats[i]
		if f.Holds(&tickets.Set{Every: every, Life: life}) < life {
			by[f.Keeps] = append(by[f.Keeps], f.Name)
		}
	}
	var b strings.Builder
	for _, keeps := range slices.Sorted(maps.Keys(by)) {
		names := strings.Join(by[keeps], ", ")
		if keeps == 1 {
			fmt.Fprintf(&b, "%s: these servers have one key, so a new one ends the resumption of all tickets.\n", names)
			continue
		}
		old := time.Duration(keeps - 2) // one encrypts, one is the next
		fmt.Fprintf(&b, "%s: these servers have %d keys, and resume tickets for %s; -every %s would do for %s.\n",
			names, keeps, formatDuration(old*every), formatDuration(life/old), formatDuration(life))
	}
	return b.String()
}

// spoken is a duration without the zeros at its end.
func formatDuration(d time.Duration) string {
	s := d.Round(time.Second).String()
	if strings.HasSuffix(s, "m0s") {
		s = s[:len(s)-2]
	}
	if strings.HasSuffix(s, "h0m") {
		s = s[:len(s)-2]
	}
	return s
}

func (c *call) showTickets(ctx context.Context, name string) error {
	sets, err := c.node.Tickets(ctx, name)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(sets)
	}
	if len(sets) == 0 {
		_, err := fmt.Fprintln(c.out, "There is no set of ticket keys. \"dc_admin tickets create NAME\" makes one.")
		return err
	}
	if name != "" {
		return c.showTicketSet(&sets[0])
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "NAME\tENCRYPTS\tAGE\tNEXT IN\tKEYS\tLIFE\tMACHINES")
	for i := range sets {
		s := &sets[i]
		key, age, next := "-", "-", "-"
		for _, k := range s.Keys {
			switch k.State {
			case "encrypts":
				key, age = k.ID, formatDuration(time.Since(k.From))
			case "next":
				next = formatDuration(time.Until(k.From))
			}
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%d\t%s\t%d\n", sanitize(s.Name), sanitize(key), age, next, len(s.Keys),
			formatDuration(time.Duration(s.Life)*time.Second), len(s.Agents))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	for i := range sets {
		c.showTicketProblems(&sets[i])
	}
	return nil
}

// showTicketProblems prints how many machines report a problem with the keys of s, and the first problem.
func (c *call) showTicketProblems(s *admin.TicketSet) {
	var problems []string
	for _, a := range s.Agents {
		if i := slices.IndexFunc(a.Files, func(f tickets.Status) bool { return f.Problem != "" }); i >= 0 {
			problems = append(problems, a.Host+": "+a.Files[i].Problem)
		}
	}
	if len(problems) > 0 {
		fmt.Fprintf(c.out, "\n%s: the keys do not reach the servers on %d of %d machines. \"dc_admin tickets %[1]s\" "+
			"lists them.\n  %[4]s\n", sanitize(s.Name), len(problems), len(s.Agents), sanitize(problems[0]))
	}
}

func (c *call) showTicketSet(s *admin.TicketSet) error {
	fmt.Fprintf(c.out, "%s: a new key every %s, tickets live for %s\n\n", sanitize(s.Name),
		formatDuration(time.Duration(s.Every)*time.Second), formatDuration(time.Duration(s.Life)*time.Second))
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "KEY\tSTATE\tENCRYPTS FROM\tDECRYPTS UNTIL")
	for _, k := range s.Keys {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n", sanitize(k.ID), sanitize(k.State), k.From.Local().Format(time.DateTime),
			k.Until.Local().Format(time.DateTime))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	if len(s.Agents) == 0 {
		_, err := fmt.Fprintf(c.out, "\nNo machine has said within the last minutes that it uses them: see "+
			"\"dc_client -tickets\".\n")
		return err
	}
	fmt.Fprintln(c.out)
	tw = tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "MACHINE\tFORMAT\tFILE\tKEY\tSAID")
	for _, a := range s.Agents {
		for _, f := range a.Files {
			key := f.Key
			if !f.Shared {
				key = "its own"
			}
			if f.Problem != "" {
				key += ": " + f.Problem
			}
			fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s ago\n", sanitize(a.Host), sanitize(f.Format), sanitize(f.File), sanitize(key),
				formatDuration(time.Since(a.At)))
		}
	}
	return tw.Flush()
}
