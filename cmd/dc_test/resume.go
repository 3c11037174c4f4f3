package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/tls/resumecheck"
)

// checkResumeFlags returns a usage error if the command line has a flag that does not apply to -resume.
func checkResumeFlags(set *config.Set) error {
	for _, name := range []string{"connect", "bench", "state", "ops", "workers", "sessions", "persistent", "duration",
		"mix", "size", "pipeline", "report", "certs"} {
		if set.OnCommandLine(name) {
			return config.Usagef("-%s cannot be used with -resume", name)
		}
	}
	return nil
}

var errNotResumed = errors.New("some servers do not resume each other's sessions")

// checkResumption implements -resume. It prints which TLS servers resume each other's sessions, and returns
// errNotResumed unless all do.
func checkResumption(ctx context.Context, o *options, out io.Writer) error {
	name := o.resumeName
	var servers []*resumecheck.Server
	for _, address := range o.resume {
		host, _, _ := net.SplitHostPort(address)
		if _, err := netip.ParseAddr(host); err != nil && name == "" {
			name = host
		}
		servers = append(servers, &resumecheck.Server{Address: address})
	}
	for _, s := range servers {
		s.Name = name
	}
	results, err := resumecheck.CheckAll(ctx, servers)
	switch {
	case ctx.Err() != nil:
		return config.ErrInterrupted
	case err != nil:
		return err
	}
	if o.json {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		err = enc.Encode(results)
	} else {
		err = showResumption(out, servers, results)
	}
	if err != nil {
		return err
	}
	if !resumecheck.AllResume(results) {
		return errNotResumed
	}
	return nil
}

// showResumption prints which servers resume each other's TLS sessions, as one table per resumption mechanism. A row is
// the server that issued a session, and a column is the server asked to resume it. One line per cause of failure
// follows the tables.
func showResumption(out io.Writer, servers []*resumecheck.Server, results []resumecheck.Result) error {
	tw := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	var causes []*cause
	for _, kind := range resumecheck.Kinds {
		fmt.Fprintf(tw, "%v of", kind)
		for _, s := range servers {
			fmt.Fprintf(tw, "\tat %s", s.Address)
		}
		fmt.Fprintln(tw)
		for _, from := range servers {
			fmt.Fprint(tw, from.Address)
			for _, r := range results {
				if r.Kind != kind || r.From != from.Address {
					continue
				}
				answer := "no"
				if r.Resumed {
					answer = "yes"
				}
				fmt.Fprintf(tw, "\t%s", answer)
				if r.Cause == "" {
					continue
				}
				i := slices.IndexFunc(causes, func(c *cause) bool { return c.text == r.Cause })
				if i < 0 {
					i, causes = len(causes), append(causes, &cause{text: r.Cause})
				}
				causes[i].add(kind.String(), r.From, r.At)
			}
			fmt.Fprintln(tw)
		}
		fmt.Fprintln(tw)
	}
	for _, c := range causes {
		fmt.Fprintf(tw, "%s: %s", strings.Join(c.kinds, ", "), c.text)
		if len(c.servers) < len(servers) {
			fmt.Fprintf(tw, " (%s)", strings.Join(c.servers, ", "))
		}
		fmt.Fprintln(tw)
	}
	return tw.Flush()
}

// A cause is one reason why sessions were not resumed, with the resumption mechanisms and the servers that it affects.
type cause struct {
	text           string
	kinds, servers []string
}

func (c *cause) add(kind string, servers ...string) {
	if !slices.Contains(c.kinds, kind) {
		c.kinds = append(c.kinds, kind)
	}
	for _, s := range servers {
		if !slices.Contains(c.servers, s) {
			c.servers = append(c.servers, s)
		}
	}
}
