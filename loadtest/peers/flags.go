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

Puts the same work on distcache, etcd and redis, each on three nodes on this machine, in turns, and prints
how they compare. What goes on is told on standard error. dc_server is the one beside this program, or the
one in $PATH; etcd, redis-server and memcached are left out when they are not installed.`

// options holds the values of the command-line flags.
type options struct {
	rounds   uint64
	duration time.Duration
	size     uint64
	sessions uint64
	works    []work
	only     []string
	fronts   bool
	dir      string
	syncs    bool
}

// These are the upper bounds of the flag values.
const (
	maxRounds   = 1000
	maxSessions = 10_000_000
	maxSize     = 30_000 // bytes of data per session; close to distcache's limit
)

func newOptions() (*options, *config.Set) {
	o := &options{rounds: 5, duration: 2 * time.Second, size: 1024, sessions: 10_000, syncs: true}
	set := config.New(program, intro)
	set.Group("What")
	set.Bool(&o.fronts, "fronts", "compare what dc_server answers to programs that speak to memcached and Redis, from "+
		"one node and from three, with memcached, redis-server and etcd")
	set.List("works", "WORK,…",
		"add or get with a number of callers, such as add64, or with a size too, such as add64:200; or several with "+
			"commas between them",
		"what is done, in this order: "+defaultWorks+" unless given, with -fronts "+frontWorks, o.addWork)
	set.List("only", "NAME,…", kindNames()+", or several of them with commas between them",
		"which are measured; unless given, "+competitors(false)+", or with -fronts "+competitors(true), o.addKind)
	set.Uint64(&o.size, maxSize, "size", "bytes of data in a session, for works that don't say it")
	set.Uint64(&o.sessions, maxSessions, "sessions", "how many sessions are put there to be read, if any are read")
	set.Group("How")
	set.Uint64(&o.rounds, maxRounds, "rounds", "how often all of it is done")
	set.Duration(&o.duration, "duration", "for how long each work is measured, each time")
	set.Bool(&o.syncs, "syncs", "count how often the servers sync the disk, in a pass of its own under strace; "+
		"-syncs=false leaves it out (default true)")
	set.String(&o.dir, "dir", "DIR", "the path of a directory",
		"where the servers' files go, in a directory that is made and removed; by default where temporary files go. "+
			"It should be on the kind of disk that is of interest")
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

func (o *options) addWork(name string) error {
	w, err := parseWork(name)
	if err == nil && !slices.Contains(o.works, w) {
		o.works = append(o.works, w)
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
			return config.Usagef("-only %s does not go with -fronts=%t", k.name, o.fronts)
		}
	}
	if len(o.works) == 0 {
		works := defaultWorks
		if o.fronts {
			works = frontWorks
		}
		for _, name := range config.Words(works) {
			if err := o.addWork(name); err != nil {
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
func (o *options) adds() []work {
	return slices.DeleteFunc(slices.Clone(o.works), work.reads)
}

// estimate returns the approximate duration of the whole benchmark for the given number of contestants.
func (o *options) estimate(entrants int) time.Duration {
	const startAndStop = 5 * time.Second
	part := o.duration + o.duration/warmUp
	all := time.Duration(o.rounds) * (startAndStop + time.Duration(len(o.works))*part)
	if o.syncs {
		all += startAndStop + time.Duration(len(o.adds()))*part
	}
	return time.Duration(entrants) * all
}
