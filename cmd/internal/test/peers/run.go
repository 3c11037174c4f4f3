package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

// run parses the command-line arguments and runs the benchmark. It writes the report to stdout and progress messages to
// stderr.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	for _, c := range subcommands {
		if len(args) > 0 && args[0] == c.name {
			return c.run(ctx, args[1:], stdout, stderr)
		}
	}
	return compare(ctx, args, stdout, stderr)
}

// compare runs the comparison of workloads.
func compare(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	opts, set := newOptions()
	if err := set.ParseFlags(args, stdout); err != nil {
		return err
	}
	if err := opts.finish(); err != nil {
		return err
	}
	logf := func(format string, args ...any) { fmt.Fprintf(stderr, format+"\n", args...) }
	entrants, err := findPrograms(opts.wanted(), besideOrInPath, logf)
	if err != nil {
		return err
	}
	if entrants == nil {
		_, err := fmt.Fprintln(stdout, "skipped: none of the selected servers is installed")
		return err
	}
	if entrants, err = opts.withVariants(opts.withProxies(entrants)); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(opts.dir, "distcache-peers-")
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	defer os.RemoveAll(dir)
	for i, e := range entrants {
		entrants[i].release, entrants[i].delay = e.askVersion(ctx), opts.delay
	}
	r := &report{options: opts, entrants: entrants, machine: describeMachine(dir, entrants)}
	for _, line := range r.machine {
		logf("%s", line)
	}
	b := newBench(opts, entrants, dir, logf)
	err = b.run(ctx)
	r.results = b.results
	r.steady = slices.DeleteFunc(r.steady, func(run *steadyRun) bool { return len(run.points) == 0 })
	if len(r.samples)+len(r.steady) > 0 {
		if err := render(stdout, r.blocks()); err != nil {
			return err
		}
	}
	if err == nil && opts.chart != "" {
		err = os.WriteFile(opts.chart, []byte(drawChart(r.steady)), 0o666)
	}
	return err
}

// An entrant is a server configuration that was selected for this run and whose binary is installed.
type entrant struct {
	kind
	path     string // path of the server binary
	sessions int    // the number of sessions to preload; 0 means the value of -sessions
	proxies  int    // the number of dc_client processes in front of the servers
	rules    int    // the number of access rules to set
	release  string // the first line of the program's version information
	// delay is the round-trip time to and between the servers.
	delay time.Duration
}

// findPrograms locates the server binary for each configuration in list. It logs and skips third-party servers that are
// not installed. A missing dc_server is an error.
func findPrograms(list []kind, find func(string) (string, error), logf func(string, ...any)) ([]entrant, error) {
	var entrants []entrant
	var missing error // set if dc_server is not found
	for _, k := range list {
		path, err := find(k.program)
		switch {
		case k.ours() && err != nil:
			missing = config.Hint(err, "\"make bench-peers\" builds dc_server and runs this program.")
		case err != nil:
			logf("skipping %s: %s is not in $PATH (install %s)", k.name, k.program, k.source)
			continue
		}
		entrants = append(entrants, entrant{kind: k, path: path})
	}
	return entrants, missing
}

// besideOrInPath looks for program in the directory of the current executable, and then in $PATH.
func besideOrInPath(program string) (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), program)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(program)
}
