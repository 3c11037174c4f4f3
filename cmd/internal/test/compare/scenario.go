package main

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// A scenario describes a web site and its cluster, by one value for each of the traits.
type scenario struct {
	seed   uint64
	values map[*trait]string
}

// A trait is one way in which scenarios differ. The package comment says what each value means.
type trait struct {
	name   string
	values []string // A value that is listed twice is drawn twice as often.
	// allows reports whether value makes sense beside the earlier traits of s. If it is nil, every value does.
	allows func(s scenario, value string) bool
}

// none is the value of a trait that a scenario does not have.
const none = "none"

// lastBasicSeed is the last of the seeds that never draw TLS sessions, bots, a crowd or an outgrown disk. Those cause
// losses in every build, which could hide a loss that has another cause.
const lastBasicSeed = 100

var (
	// A standalone node evicts and refuses writes as a cluster does, for a fraction of the CPU time.
	route = &trait{name: "route", values: []string{
		"standalone", "standalone", "standalone", "standalone", "standalone",
		"leader", "follower", "proxy", "proxy", "proxies"}}
	delay = &trait{name: "delay", values: []string{none, proxyDelay.String(), proxyDelay.String()},
		allows: func(s scenario, value string) bool { return value == none || s.proxies() > 0 }}
	disk = &trait{name: "disk", values: []string{
		"ample", "ample", "ample", "ample", "ample", "ample", "ample", "ample", "tight", "tight", "full",
		"outgrown", "outgrown", "outgrown", "outgrown"},
		allows: allowsDisk}
	databases = &trait{name: "databases", values: []string{"shared", "separate"}}

	loginType = &trait{name: "logins", values: []string{"strings", "hashes"}}
	// It would take too long to fill a tight disk with small logins.
	loginBytes = &trait{name: "login-bytes", values: []string{"500", "6000"},
		allows: func(s scenario, value string) bool { return value != "500" || !s.is(disk, "tight") }}
	// These are the default of PHP, and a day.
	loginTTL = &trait{name: "login-ttl", values: []string{"1440", "86400"}}

	cache = &trait{name: "cache", values: []string{
		none, "no-ttl", "shorter-ttl", "similar-ttl", "similar-ttl", "same-ttl", "longer-ttl"},
		allows: func(s scenario, value string) bool { return value != none || !s.is(disk, "outgrown") }}
	tags = &trait{name: "tags", values: []string{none, none, "sets"},
		allows: func(s scenario, value string) bool { return value == none || s.has(cache) }}
	locks   = &trait{name: "locks", values: []string{none, "held"}}
	limiter = &trait{name: "limiter", values: []string{none, "script"}}

	queue    = &trait{name: "queue", values: []string{none, "small", "large", "mixed"}}
	finished = &trait{name: "finished", values: []string{none, "hashes"}, allows: allowsFinished}

	limit = &trait{name: "limit", values: []string{"default", "keys", "keys", "keys", "bytes", "bytes", "database"},
		allows: allowsLimit}
	// No site reaches this limit, but it lets every database give way on a disk that the cache outgrows.
	highLimit = &trait{name: "high-limit", values: []string{"keys", none},
		allows: func(s scenario, value string) bool { return value == none || s.is(disk, "outgrown") }}
	keep = &trait{name: "keep", values: []string{none, none, "logins", "queue"}, allows: allowsKeep}

	tlsSessions = &trait{name: "tls", values: []string{none, "sessions"}, allows: allowsCompetitor}
	bots        = &trait{name: "bots", values: []string{none, "flood"}, allows: allowsCompetitor}
	crowd       = &trait{name: "crowd", values: []string{none, "logins", "logins"}, allows: allowsCrowd}
)

// traits lists all traits in the order in which they are drawn.
var traits = []*trait{
	route, delay, disk, databases, loginType, loginBytes, loginTTL,
	cache, tags, locks, limiter, queue, limit, highLimit, keep, tlsSessions, bots, crowd, finished,
}

func allowsDisk(s scenario, value string) bool {
	// In a cluster, each step of the cache's growth would have to wait for diskReportDelay.
	return value != "outgrown" || s.seed > lastBasicSeed && s.is(route, "standalone")
}

func allowsLimit(s scenario, value string) bool {
	switch value {
	case "keys", "bytes":
		return !s.hasSmallDisk() // These limits are so low that the disk would never matter.
	case "database":
		return s.has(cache) && s.is(databases, "separate") && !s.is(disk, "outgrown")
	}
	return true
}

func allowsKeep(s scenario, value string) bool {
	if s.is(disk, "outgrown") {
		return value == none // Kept data can fill the disk in every build, and timing decides how many writes fail.
	}
	return value != "queue" || s.has(queue) && s.is(databases, "separate")
}

// allowsCompetitor is the rule for traits that compete with the rest of a site for the cluster's limit.
func allowsCompetitor(s scenario, value string) bool {
	hasLowLimit := s.is(limit, "keys") || s.is(limit, "bytes")
	return value == none || s.seed > lastBasicSeed && hasLowLimit
}

func allowsCrowd(s scenario, value string) bool {
	canOutnumberCache := s.has(cache) && s.is(limit, "keys")
	return value == none || s.seed > lastBasicSeed && canOutnumberCache
}

func allowsFinished(s scenario, value string) bool {
	// Finished jobs can leave less room than one pipeline fills. Timing then decides whether any active user stays.
	return value == none || s.has(queue) && !s.hasActiveUsers()
}

// draw returns the scenario of seed.
func draw(seed uint64) scenario {
	s := scenario{seed: seed, values: map[*trait]string{}}
	for _, t := range traits {
		choices := slices.Clone(t.values)
		if t.allows != nil {
			choices = slices.DeleteFunc(choices, func(value string) bool { return !t.allows(s, value) })
		}
		s.values[t] = choices[s.random(t.name).IntN(len(choices))]
	}
	return s
}

// random returns a generator that depends only on the seed and on purpose. So adding a trait does not change the other
// traits of a seed.
func (s scenario) random(purpose string) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Appendf(nil, "%d %s", s.seed, purpose))))
}

// is reports whether the trait t has the given value. It panics if t has no such value.
func (s scenario) is(t *trait, value string) bool {
	if !slices.Contains(t.values, value) {
		panic(fmt.Sprintf("the trait %s has no value %q", t.name, value))
	}
	return s.values[t] == value
}

func (s scenario) has(t *trait) bool { return !s.is(t, none) }

func (s scenario) hasSmallDisk() bool { return !s.is(disk, "ample") }

func (s scenario) hasActiveUsers() bool { return s.has(bots) || s.has(crowd) }

// proxies returns the number of proxies.
func (s scenario) proxies() int {
	switch {
	case s.is(route, "proxy"):
		return 1
	case s.is(route, "proxies"):
		return 3
	}
	return 0
}

// number returns the value of t, whose values must be numbers.
func (s scenario) number(t *trait) int {
	n, err := strconv.Atoi(s.values[t])
	if err != nil {
		panic(err)
	}
	return n
}

// These are the databases of a site's parts, if each part has its own.
const (
	loginDB = iota
	cacheDB
	queueDB
	limiterDB
)

// database returns the database that a part of the site uses. own is one of the constants above.
func (s scenario) database(own int) string {
	if s.is(databases, "shared") {
		return "0"
	}
	return strconv.Itoa(own)
}

// String returns the traits that s has, in the form that the list of accepted losses uses.
func (s scenario) String() string {
	var words []string
	for _, t := range traits {
		if s.values[t] != none {
			words = append(words, t.name+"="+s.values[t])
		}
	}
	return strings.Join(words, " ")
}
