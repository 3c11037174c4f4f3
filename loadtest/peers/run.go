package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/distcache/distcache/internal/app/config"
)

// run does what args ask for. The report goes to stdout, messages go to stderr.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	opts, set := newOptions()
	if err := set.ParseFlags(args, stdout); err != nil {
		return err
	}
	if err := opts.finish(); err != nil {
		return err
	}
	say := func(format string, args ...any) { fmt.Fprintf(stderr, format+"\n", args...) }
	entrants, err := findPrograms(opts.wanted(), besideOrInPath, say)
	if err != nil {
		return err
	}
	if entrants == nil {
		_, err := fmt.Fprintln(stdout, "skipped: nothing to compare distcache with is installed")
		return err
	}
	dir, err := os.MkdirTemp(opts.dir, "distcache-peers-")
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	defer os.RemoveAll(dir)
	r := &report{options: opts, entrants: entrants, machine: describeMachine(ctx, dir, entrants)}
	for _, line := range r.machine {
		say("%s", line)
	}
	b := newBench(opts, entrants, dir, say)
	err = b.run(ctx)
	r.findings = b.findings
	if len(b.samples) > 0 {
		if err := render(stdout, r.blocks()); err != nil {
			return err
		}
	}
	return err
}

// An entrant is a kind that takes part in the run.
type entrant struct {
	kind
	path string // of the program
}

// findPrograms finds the kinds' programs, and reports those that are missing. It returns nil when other kinds than ours
// were wanted and none of those is installed. Without dc_server there is an error.
func findPrograms(list []kind, find func(string) (string, error), say func(string, ...any)) ([]entrant, error) {
	var entrants []entrant
	var missing error // dc_server
	asked, found := 0, 0
	for _, k := range list {
		path, err := find(k.program)
		switch {
		case k.ours() && err != nil:
			missing = config.Hint(err, "\"make bench-peers\" builds dc_server and runs this program.")
		case err != nil:
			say("%s is left out: there is no %s in $PATH (Debian has it in the package %s)",
				k.name, k.program, k.debian)
			asked++
			continue
		case !k.ours():
			asked++
			found++
		}
		entrants = append(entrants, entrant{k, path})
	}
	if asked > 0 && found == 0 {
		return nil, nil
	}
	return entrants, missing
}

// besideOrInPath finds a program in this program's directory, or in $PATH.
func besideOrInPath(program string) (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), program)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(program)
}
