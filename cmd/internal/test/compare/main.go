package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/releases"
)

const (
	program      = "compare"
	defaultSeeds = "1-135"
	maxScenarios = 100_000
	maxJobs      = 16
)

func main() { os.Exit(config.Main(program, run)) }

// options holds the values of the flags.
type options struct {
	old, new     string
	seeds        []uint64
	acceptedFile string
	jobs         uint64
}

func parseOptions(args []string, stdout io.Writer) (options, error) {
	opts := options{
		old:          releases.Last().Version,
		new:          "bin",
		acceptedFile: "cmd/internal/test/compare/accepted.txt",
		jobs:         uint64(min(runtime.GOMAXPROCS(0)+1, maxJobs)),
	}
	seeds := defaultSeeds
	const takesBuild = "a release number, a commit, or a directory with the programs"
	set := config.New(program, "usage: compare [flags]\n\n"+
		"Runs random scenarios on two builds, and fails if the new one is clearly worse.\n"+
		"Run it in the top directory of the source, as \"make compare\" does.")
	set.Group("Flags")
	set.String(&opts.old, "old", "BUILD", takesBuild, "the build to compare with: "+takesBuild)
	set.String(&opts.new, "new", "BUILD", takesBuild, "the build to judge")
	set.String(&seeds, "seed", "SEEDS", "numbers or ranges",
		"the scenarios to run, such as 7 or 3,101-200; for a single scenario, all outcomes are printed")
	set.String(&opts.acceptedFile, "accepted", "FILE", "the path of a file", "the list of accepted losses")
	set.Count(&opts.jobs, maxJobs, "jobs", "number of scenarios that run concurrently")
	err := set.ParseFlags(args, stdout)
	if err == nil {
		opts.seeds, err = parseSeeds(seeds)
	}
	return opts, err
}

// parseSeeds parses a list of numbers and ranges, such as "3,101-200".
func parseSeeds(list string) ([]uint64, error) {
	invalid := config.Usagef("invalid seeds %q: write numbers or ranges, such as 7 or 3,101-200", list)
	var seeds []uint64
	for _, word := range config.Words(list) {
		from, to, isRange := strings.Cut(word, "-")
		if !isRange {
			to = from
		}
		first, err := strconv.ParseUint(from, 10, 63)
		if err != nil {
			return nil, invalid
		}
		last, err := strconv.ParseUint(to, 10, 63)
		if err != nil || last < first {
			return nil, invalid
		}
		if last-first >= uint64(maxScenarios-len(seeds)) {
			return nil, config.Usagef("too many seeds in %q: the maximum is %d", list, maxScenarios)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	if len(seeds) == 0 {
		return nil, invalid
	}
	return seeds, nil
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	opts, err := parseOptions(args, stdout)
	if err != nil {
		return err
	}
	// Clean up after a closed terminal too, and outlive a closed pipe, because mounts do not end with the process.
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	defer stop()
	signal.Ignore(syscall.SIGPIPE)
	err = compare(ctx, opts, stdout, stderr)
	if ctx.Err() != nil {
		return config.ErrInterrupted
	}
	return err
}

// compare prepares both builds, runs the scenarios, and prints the report. It returns an error if the new build fails.
func compare(ctx context.Context, opts options, stdout, stderr io.Writer) error {
	accepted, err := readAccepted(opts.acceptedFile)
	if err != nil {
		return err
	}
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "compare-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	oldBin, err := findOrBuild(ctx, opts.old, dir, stderr)
	if err != nil {
		return fmt.Errorf("the old build: %w", err)
	}
	newBin, err := findOrBuild(ctx, opts.new, dir, stderr)
	if err != nil {
		return fmt.Errorf("the new build: %w", err)
	}
	c := comparison{
		runOld:   func(s scenario, short bool) (result, error) { return runSite(ctx, s, short, oldBin, dir) },
		runNew:   func(s scenario, short bool) (result, error) { return runSite(ctx, s, short, newBin, dir) },
		accepted: accepted,
		mountErr: tryMount(dir),
	}
	fmt.Fprintf(stderr, "comparing %s (old) with %s (new)\n", opts.old, opts.new)
	trials := c.runAll(ctx, opts.seeds, int(opts.jobs), stderr)
	return report(stdout, opts, trials)
}
