package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/config"
)

const program = "peers"

const intro = `usage: peers [flags]

Runs the same workloads against distcache, etcd and Redis in turn, each with three nodes on this machine, and
prints a comparison. Progress goes to standard error. dc_server is taken from this program's directory or
from $PATH. etcd, redis-server and memcached are skipped if they are not installed.`

// options holds the values of the command-line flags.
type options struct {
	rounds    uint64
	duration  time.Duration
	size      uint64
	sessions  uint64
	workloads []workload
	only      []string
	fronts    bool
	dir       string
	syncs     bool
}

// These are the upper bounds of the flag values.
const (
	maxRounds   = 1000
	maxSessions = 10_000_000
	// maxSize is the largest allowed session data size in bytes. It is close to distcache's own limit.
	maxSize = 30_000
)

func newOptions() (*options, *config.Set) {
	o := &options{rounds: 5, duration: 2 * time.Second, size: 1024, sessions: 10_000, syncs: true}
	set := config.New(program, intro)
	set.Group("Workloads")
	set.Bool(&o.fronts, "fronts", "compare dc_server's memcached and Redis front ends, on "+
		"one node and on three, with memcached, redis-server and etcd")
	set.List("works", "WORK,…",
		"add or get followed by a number of workers and an optional size, such as add64 or add64:200, or a "+
			"comma-separated list of these",
		"workloads to run, in order; the default is "+defaultWorkloads+", or with -fronts "+frontWorkloads,
		o.addWorkload)
	set.List("only", "NAME,…", kindNames()+", or a comma-separated list of these",
		"servers to measure; the default is "+competitors(false)+", or with -fronts "+competitors(true), o.addKind)
	set.Uint64(&o.size, maxSize, "size", "bytes of data per session, for workloads without a size")
	set.Uint64(&o.sessions, maxSessions, "sessions", "number of sessions to preload for the read workloads")
	set.Group("Measurement")
	set.Uint64(&o.rounds, maxRounds, "rounds", "number of rounds")
	set.Duration(&o.duration, "duration", "measurement time per workload and round")
	set.Bool(&o.syncs, "syncs", "count the servers' fsync calls in a separate pass under strace; "+
		"-syncs=false skips this pass (default true)")
	set.String(&o.dir, "dir", "DIR", "the path of a directory",
		"parent of the temporary directory for the servers' files; the default is the system's temporary directory. "+
			"Put it on the disk that you want to measure")
	return o, set
}

func kindNames() string { return namesOf(func(kind) bool { return true }) }

func competitors(fronts bool) string { return namesOf(func(k kind) bool { return k.competes(fronts) }) }

func namesOf(which func(kind) bool) string {
	var names []string
	for _, k := range kinds {
		if which(k) {
			names = append(names, k.name)
		}
	}
	return strings.Join(names, ", ")
}

func (o *options) addWorkload(name string) error {
	w, err := parseWorkload(name)
	if err == nil && !slices.Contains(o.workloads, w) {
		o.workloads = append(o.workloads, w)
	}
	return err
}

func (o *options) addKind(name string) error {
	if !slices.ContainsFunc(kinds, func(k kind) bool { return k.name == name }) {
		return fmt.Errorf("not %q", name)
	}
	o.only = append(o.only, name)
	return nil
}

// finish validates the combination of flags and fills in the default workloads.
func (o *options) finish() error {
	switch {
	case o.rounds == 0:
		return config.Usagef("-rounds takes a number above 0")
	case o.size == 0:
		return config.Usagef("-size takes a number above 0: a session is never empty")
	case o.sessions == 0:
		return config.Usagef("-sessions takes a number above 0")
	}
	for _, k := range kinds {
		if slices.Contains(o.only, k.name) && !k.competes(o.fronts) {
			return config.Usagef("-only %s cannot be used with -fronts=%t", k.name, o.fronts)
		}
	}
	if len(o.workloads) == 0 {
		workloads := defaultWorkloads
		if o.fronts {
			workloads = frontWorkloads
		}
		for _, name := range config.Words(workloads) {
			if err := o.addWorkload(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// wanted returns the server configurations that the flags select, in the order of the report.
func (o *options) wanted() []kind {
	var list []kind
	for _, k := range kinds {
		if k.competes(o.fronts) && (len(o.only) == 0 || slices.Contains(o.only, k.name)) {
			list = append(list, k)
		}
	}
	return list
}

// adds returns the selected workloads that write.
func (o *options) adds() []workload {
	return slices.DeleteFunc(slices.Clone(o.workloads), workload.reads)
}

// estimate returns the approximate duration of the whole benchmark, given the number of server configurations to
// measure.
func (o *options) estimate(entrants int) time.Duration {
	const startAndStop = 5 * time.Second
	perWorkload := o.duration + o.duration/warmUpDivisor
	all := time.Duration(o.rounds) * (startAndStop + time.Duration(len(o.workloads))*perWorkload)
	if o.syncs {
		all += startAndStop + time.Duration(len(o.adds()))*perWorkload
	}
	return time.Duration(entrants) * all
}
