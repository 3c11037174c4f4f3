package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/proxy"
)

// proxyStatus implements the status command when the connected process is a dc_client.
func (c *call) proxyStatus(ctx context.Context) error {
	p, err := c.node.Proxy(ctx)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(p)
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "SERVER\tSTATE\tSINCE\tUNDER WAY")
	for _, s := range p.Servers {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%d\n", sanitize(s.Name), serverState(s), s.Since.Local().Format(time.DateTime),
			s.InFlight)
	}
	fmt.Fprintln(tw)
	if p.ClusterID != "" {
		fmt.Fprintf(tw, "cluster\t%s\n", sanitize(p.ClusterID))
	}
	printCertificates(tw, p.Certificates)
	fmt.Fprintf(tw, "failed\t%d requests refused, %d writes with unknown outcome\n", p.Refused, p.Unknown)
	fmt.Fprintf(tw, "retried\t%d requests\n", p.Again)
	if p.Cache != nil {
		printCache(tw, p.Cache)
	}
	if len(p.Tickets) > 0 {
		fmt.Fprintln(tw, "\nTICKET KEYS\tKEY\tSINCE\tFILE")
	}
	for _, t := range p.Tickets {
		state := sanitize(t.Key)
		if !t.Shared {
			state = "local (not shared)"
		}
		fmt.Fprintf(tw, "%s for %s\t%s\t%s\t%s\n", sanitize(t.Set), sanitize(t.Format), state,
			t.Since.Local().Format(time.DateTime), sanitize(t.File))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	for _, problem := range p.Problems {
		if _, err := fmt.Fprintln(c.out, "\n"+problemLine(problem)); err != nil {
			return err
		}
	}
	return nil
}

// printCache prints the lines about a proxy's cache of records.
func printCache(w io.Writer, c *proxy.CacheStatus) {
	databases := "no database"
	switch len(c.Databases) {
	case 0:
	case 1:
		databases = "database " + dblist.Format(c.Databases)
	default:
		databases = "databases " + dblist.Format(c.Databases)
	}
	fmt.Fprintf(w, "cache\t%s: %d keys, %s of %s\n", databases, c.Keys, bytesize.Format(c.Bytes),
		bytesize.Format(c.MaxBytes))
	m := c.Misses
	fmt.Fprintf(w, "hits\t%d of %d keys read\n", c.Hits, c.Hits+m.Total())
	fmt.Fprintf(w, "misses\t%d cold, %d written often, %d expiring, %d too large, %d without a lease\n", m.Cold,
		m.WrittenOften, m.Expiring, m.TooLarge, m.NoLease)
	fmt.Fprintf(w, "recalls\t%d, for which writes have waited %.3f s; late %d times\n", c.Recalls, c.DelaySeconds,
		c.Late)
}

func serverState(s admin.ProxyServer) string {
	if s.Used {
		return sanitize(s.State) + ", used"
	}
	return sanitize(s.State)
}

// A proxyView renders the top command's display for a dc_client.
type proxyView struct{ admin.Proxy }

func (p proxyView) source() string { return "dc_client" }

func (p proxyView) lines(width int) []string {
	rows, nameWidth := [][]string{{"  SERVER", "STATE", "UNDER WAY"}}, len("SERVER")
	for _, s := range p.Servers {
		mark := "  "
		if s.State != "ready" {
			mark = "! "
		}
		rows = append(rows, []string{mark + sanitize(s.Name), serverState(s), strconv.Itoa(s.InFlight)})
		nameWidth = max(nameWidth, utf8.RuneCountInString(s.Name))
	}
	lines := append(headline(p.ServiceState(), width), columns(rows, width, -2-nameWidth, -len("waiting, used"), 9)...)
	lines = appendSections(lines, problemLines(p.Problems, width))
	r := p.Recent
	if r == nil {
		return lines
	}
	text := fmt.Sprintf("%s requests per second, p50 %s, p99 %s. Open connections: %d.", formatNumber(r.Rate, 1000),
		formatLatency(r.P50), formatLatency(r.P99), r.Connections)
	if r.Busiest != "" {
		text += fmt.Sprintf(" %.0f%% of the requests come from %s.", 100*r.BusiestPart, sanitize(r.Busiest))
	}
	return appendSections(lines, wrap(text, width), slowestTable(r.Slowest, width, 0))
}
