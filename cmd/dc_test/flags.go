package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire"
)

const program = "dc_test"

const intro = `usage: dc_test -connect ADDR [flags]
       dc_test -connect ADDR -bench [flags]
       dc_test -resume HOST:PORT,HOST:PORT...

Checks a dc_server or dc_client: random operations on sessions of its own, or with -state on records,
each answer held against what must be so. The first wrong answer ends it, with a report and exit
status 1.

With -bench it measures throughput and latency instead.

With -resume it finds out whether TLS servers, such as the web servers of a fleet, resume each other's
sessions, and if not, why. That needs no distcache on them.

ADDR is IP:HOST:PORT, TLS:HOST:PORT with -certs, UNIX:PATH or FD:N.`

// options holds the values of dc_test's flags.
type options struct {
	connect    []wire.Address
	sessions   uint64
	dataMin    uint64
	dataMax    uint64
	timeout    time.Duration
	timeoutVar time.Duration
	minTimeout time.Duration
	state      bool
	ops        uint64
	workers    uint64
	persistent bool
	progress   uint64

	bench        bool
	timeoutGiven bool
	pipeline     uint64
	duration     time.Duration
	mix          loadtest.Mix
	size         sizeRange
	json         bool
	report       string
	tls          *config.TLS

	resume     []string
	resumeName string
}

// A sizeRange is an inclusive range of data sizes in bytes. It is the value of the -size flag.
type sizeRange struct{ min, max uint64 }

// These are the upper limits of -sessions, and of -timeout plus -timevar.
const (
	maxSessions = 100_000_000
	maxSeconds  = uint64(wire.MaxTimeout / time.Second)
)

// These are the defaults of -sessions, -workers and -timeout when -bench is given.
const (
	benchSessions = 10_000
	benchWorkers  = 8
	benchTimeout  = 10 * time.Minute
)

func newOptions() (*options, *config.Set) {
	o := &options{
		sessions: 10, dataMin: 50, dataMax: 2100, timeout: 60 * time.Second, timeoutVar: 5 * time.Second,
		workers: 1, pipeline: 1, duration: 10 * time.Second, size: sizeRange{1024, 1024},
	}
	o.mix[wire.OpAdd], o.mix[wire.OpGet] = 10, 90
	set := config.New(program, intro)
	set.Group("Where")
	set.List("connect", "ADDR", "an address such as IP:127.0.0.1:9001 or UNIX:/tmp/scache",
		"the server to test; with commas between them, or repeated, several, over which the workers are spread",
		func(word string) error {
			a, err := config.ParseAddress(word)
			if err == nil {
				err = a.CheckDial()
			}
			o.connect = append(o.connect, a)
			return err
		})
	set.Bool(&o.persistent, "persistent", "keep connections; without it every request has one of its own")
	set.Count(&o.workers, loadtest.MaxWorkers, "workers",
		fmt.Sprintf("how many work at the same time, each on sessions and a connection of its own, up to %d; with "+
			"-bench %d unless given", loadtest.MaxWorkers, benchWorkers))
	set.Group("Resumption of TLS sessions")
	set.List("resume", "HOST:PORT", "HOST:PORT of each server, with commas between them",
		"ask whether each of these TLS servers resumes what another began; the exit status is 1 if one of them does "+
			"not",
		func(word string) error {
			hostPort, err := config.ParseHostPort(word, false)
			o.resume = append(o.resume, hostPort)
			return err
		})
	set.String(&o.resumeName, "resume-name", "NAME", "a host's name",
		"the name to ask them for; by default the first HOST that is no IP address")
	set.Group("Sessions")
	set.Count(&o.sessions, maxSessions, "sessions",
		fmt.Sprintf("how many each worker plays with; with -bench, how many are put there to be read by all, %d "+
			"unless given", benchSessions))
	set.Bytes(&o.dataMin, wire.MaxValue, "datamin", "the fewest bytes of data in a session")
	set.Bytes(&o.dataMax, wire.MaxValue, "datamax",
		fmt.Sprintf("the most bytes of data in a session, up to %d, or with -state in a record", wire.MaxAddData))
	set.Seconds(&o.timeout, wire.MaxTimeout, "timeout", fmt.Sprintf("the time sessions live, in seconds; "+
		"with -bench %.0f unless given, and for those put there to be read as much longer as -duration",
		benchTimeout.Seconds()))
	set.Seconds(&o.timeoutVar, wire.MaxTimeout, "timevar",
		"by how many seconds that is longer or shorter, at random, but never below 0")
	set.Group("Checking")
	set.Bool(&o.state, "state", "check shared state: LOAD, STORE and ERASE on all conditions, of records in the "+
		"place of sessions; they are erased at the end")
	set.Uint64(&o.ops, 1<<62, "ops",
		"how many operations, all workers together; 0 stands for 10 times the square of -sessions")
	set.Uint64(&o.progress, 1<<62, "progress", "print a line every so many operations; 0 for none")
	set.Millis(&o.minTimeout, 0, wire.MaxTimeout, "mintimeout",
		"what the server or proxy raises shorter timeouts to, if it was told to with its own -mintimeout: sessions "+
			"must then live so long")
	set.Group("Measuring")
	set.Bool(&o.bench, "bench", "measure instead of checking")
	set.Duration(&o.duration, "duration", "for how long")
	set.Func("mix", "MIX", "operations with their weights, such as add=10,get=90", o.mix.String(),
		"how often to add, get, remove and have, where removes take what was added; and how often to load, store and "+
			"erase, which are about as many records as -sessions says", func(text string) (err error) {
			o.mix, err = loadtest.ParseMix(text)
			return err
		})
	set.Func("size", "BYTES", fmt.Sprintf("a number of bytes from 1 to %d, or two as in 300-2000", wire.MaxValue),
		"1024", fmt.Sprintf("the data in a session or a record: its size, or least and greatest size; sessions have "+
			"up to %d", wire.MaxAddData), o.size.set)
	set.Count(&o.pipeline, loadtest.MaxPipeline, "pipeline",
		fmt.Sprintf("requests in flight on each worker's connection, up to %d; above 1, connections are kept as with "+
			"-persistent", loadtest.MaxPipeline))
	set.Bool(&o.json, "json", "print the result as JSON, with a time series in steps of "+loadtest.Interval.String())
	set.String(&o.report, "report", "FILE", "the path of a file",
		"write a page of HTML with throughput over time and the distribution of latencies drawn; it replaces a file "+
			"that is there")
	o.tls = set.TLS(false)
	return o, set
}

func (s *sizeRange) set(text string) error {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}
	least, err1 := bytesize.Parse(low)
	most, err2 := bytesize.Parse(high)
	s.min, s.max = uint64(least), uint64(most)
	if err1 != nil || err2 != nil || s.min < 1 || s.max < s.min || s.max > wire.MaxValue {
		return fmt.Errorf("not %q", text)
	}
	return nil
}

// finish validates combinations of flags, and fills in the defaults that depend on other flags.
func (o *options) finish(set *config.Set) error {
	if len(o.resume) > 0 {
		return checkResumeFlags(set)
	}
	if set.Given("resume-name") {
		return config.Usagef("-resume-name goes with -resume only")
	}
	if len(o.connect) == 0 {
		return config.Usagef("which server? -connect takes an address such as IP:127.0.0.1:9001 or UNIX:/tmp/scache")
	}
	only := map[bool][]string{
		true:  {"state", "ops", "progress", "datamin", "datamax", "timevar", "mintimeout"},
		false: {"duration", "mix", "size", "pipeline", "json", "report"},
	}
	for _, name := range only[o.bench] {
		if set.OnCommandLine(name) && o.bench {
			return config.Usagef("-%s is for checking, and does not go with -bench", name)
		} else if set.OnCommandLine(name) {
			return config.Usagef("-%s goes with -bench only", name)
		}
	}
	if o.bench {
		setDefault(set, "sessions", &o.sessions, benchSessions)
		setDefault(set, "workers", &o.workers, benchWorkers)
		setDefault(set, "timeout", &o.timeout, benchTimeout)
		o.timeoutGiven = set.Given("timeout")
		o.persistent = o.persistent || o.pipeline > 1
	}
	for _, a := range o.connect {
		if a.Network() == "fd" && (!o.persistent || o.workers != 1 || o.bench || len(o.connect) > 1) {
			return config.Usagef("-connect %v is one connection, which can't be opened again: it goes with "+
				"-persistent, without -bench, and with one worker", a)
		}
	}
	switch {
	case !o.bench && !o.state && o.dataMax > wire.MaxAddData:
		return config.Usagef("-datamax takes at most %d without -state", wire.MaxAddData)
	case o.bench && o.size.max > uint64(o.mix.MaxData()):
		return config.Usagef("-size takes at most %d with -mix %v", o.mix.MaxData(), o.mix)
	case o.dataMax < o.dataMin:
		return config.Usagef("-datamax takes a number not below -datamin, which is %d, not %d", o.dataMin, o.dataMax)
	case o.timeout+o.timeoutVar > wire.MaxTimeout:
		return config.Usagef("-timeout and -timevar together take at most %d seconds, the protocol's longest timeout",
			maxSeconds)
	}
	if o.ops == 0 {
		o.ops = 10 * o.sessions * o.sessions
	}
	return nil
}

// setDefault sets *p to v unless the user has set the named flag.
func setDefault[T any](set *config.Set, name string, p *T, v T) {
	if !set.Given(name) {
		*p = v
	}
}
