package main

import (
	"context"
	"fmt"
	"strconv"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/distcache/distcache/internal/app/admin"
)

// proxyStatus is status of a dc_client.
func (c *call) proxyStatus(ctx context.Context) error {
	p, err := c.node.Proxy(ctx)
	if err != nil {
		return err
	}
	if c.json {
		return c.print(p)
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "SERVER\tSTATE\tSINCE\tUNDER WAY")
	for _, s := range p.Servers {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%d\n", clean(s.Name), serverState(s), s.Since.Local().Format(time.DateTime),
			s.InFlight)
	}
	fmt.Fprintf(tw, "\nnot answered\t%d requests, and %d writes whose fate is unknown\n", p.Refused, p.Unknown)
	fmt.Fprintf(tw, "sent again\t%d requests\n", p.Again)
	if len(p.Tickets) > 0 {
		fmt.Fprintln(tw, "\nTICKET KEYS\tKEY\tSINCE\tFILE")
	}
	for _, t := range p.Tickets {
		state := clean(t.Key)
		if !t.Shared {
			state = "this machine's own"
		}
		fmt.Fprintf(tw, "%s for %s\t%s\t%s\t%s\n", clean(t.Set), clean(t.Format), state,
			t.Since.Local().Format(time.DateTime), clean(t.File))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	for _, problem := range p.Problems {
		if _, err := fmt.Fprintln(c.out, "\n"+inLine(problem)); err != nil {
			return err
		}
	}
	return nil
}

func serverState(s admin.ProxyServer) string {
	if s.Used {
		return clean(s.State) + ", used"
	}
	return clean(s.State)
}

// A proxyGlance is a dc_client at a glance.
type proxyGlance struct{ admin.Proxy }

func (p proxyGlance) from() string { return "dc_client" }

func (p proxyGlance) lines(width int) []string {
	rows, nameWidth := [][]string{{"  SERVER", "STATE", "UNDER WAY"}}, len("SERVER")
	for _, s := range p.Servers {
		mark := "  "
		if s.State != "ready" {
			mark = "! "
		}
		rows = append(rows, []string{mark + clean(s.Name), serverState(s), strconv.Itoa(s.InFlight)})
		nameWidth = max(nameWidth, utf8.RuneCountInString(s.Name))
	}
	lines := append(headline(p.ServiceState(), width), columns(rows, width, -2-nameWidth, -len("waiting, used"), 9)...)
	lines = below(lines, problemLines(p.Problems, width))
	r := p.Recent
	if r == nil {
		return lines
	}
	text := fmt.Sprintf("%s requests per second, p50 %s, p99 %s. Open connections: %d.", short(r.Rate, 1000),
		span(r.P50), span(r.P99), r.Connections)
	if r.Busiest != "" {
		text += fmt.Sprintf(" %.0f%% of the requests come from %s.", 100*r.BusiestPart, clean(r.Busiest))
	}
	return below(lines, wrap(text, width), slowest(r.Slowest, width, 0))
}
