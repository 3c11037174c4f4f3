package main

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

// partitionTime is how long only the client reaches the master. Every contender fails over in less time.
const partitionTime = 12 * time.Second

// sentinelPeriod is the longest interval between Sentinel's pings, and between a replica's acknowledgments.
const sentinelPeriod = time.Second

// A sentinelContender is a configuration of distcache or Valkey that a Sentinel client can use.
type sentinelContender struct {
	name          string
	start         func(*sentinelSite)
	waitsForDisks bool // waitsForDisks makes the client send WAITAOF after each write.
}

// sentinelContenders returns each build with its default settings, and the configurations of Valkey. Sentinel's
// tutorial detects a failure after 5 s, and distcache after 0.5 s. The tuned configurations take only 0.1 s, at the
// risk of needless failovers.
func (l *lab) sentinelContenders() (list []sentinelContender) {
	for _, b := range l.builds {
		list = append(list, sentinelContender{name: b.name, start: func(s *sentinelSite) { s.startDistcache(b) }})
	}
	valkey := func(downAfter time.Duration, flags ...string) func(*sentinelSite) {
		return func(s *sentinelSite) { s.startValkey(downAfter, flags) }
	}
	const slow, fast = 5 * time.Second, 100 * time.Millisecond
	return append(list, []sentinelContender{
		{name: "Valkey 5 s", start: valkey(slow)},
		{name: "Valkey 0.1 s, min-replicas",
			start: valkey(fast, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "1")},
		{name: "Valkey 0.1 s, WAITAOF", start: valkey(fast, "--appendfsync", "always"), waitsForDisks: true},
	}...)
}

// checkSentinelNeeds returns an error that names what this machine lacks for compareWithSentinel.
func checkSentinelNeeds() error {
	for _, need := range []struct{ program, source string }{
		{"valkey-server", valkeyPackage},
		{"ip", "the Debian package iproute2"},
		{"nsenter", "the Debian package util-linux"},
	} {
		if _, err := exec.LookPath(need.program); err != nil {
			return fmt.Errorf("%s is not in $PATH (install %s)", need.program, need.source)
		}
	}
	namespace, err := newNamespace()
	if err != nil {
		return fmt.Errorf(`%w (run as root on Linux, or under "unshare --map-root-user")`, err)
	}
	return namespace.Close()
}

// compareWithSentinel measures how long the same Sentinel client pauses, and how many acknowledged logins it loses,
// when the master of distcache or Valkey fails. Each fault hits a new cluster, because Sentinel delays a second
// failover.
func compareWithSentinel(l *lab) {
	if err := checkSentinelNeeds(); err != nil {
		l.logf("skipping the comparison with Sentinel: %v", err)
		return
	}
	logging.Disable() // go-redis would log every failed connection.
	t := l.newTable("Failover of a Sentinel client")
	valkey := entrant{kind: kind{version: "--version"}, path: "valkey-server"}
	t.notes = append(t.notes, "client: go-redis "+redis.Version(), valkey.askVersion(l.ctx))
	alternate(l, l.sentinelContenders(), func(c sentinelContender) {
		l.scope(func() { c.measure(l, t, "power cut", (*sentinelSite).cutPower) })
		l.scope(func() { c.measure(l, t, "partition", (*sentinelSite).partition) })
	})
}

// measure starts a site of c, applies fault while users log in, and adds the results to t under the given name.
func (c sentinelContender) measure(l *lab, t *comparison, name string, fault func(*sentinelSite, *loginLoad)) {
	site := l.newSentinelSite()
	c.start(site)
	logins := site.startLogins(c.waitsForDisks)
	logins.awaitSuccess()
	l.sleep(sentinelPeriod + rand.N(sentinelPeriod))
	machine, began := readMachineTime(), time.Now()
	fault(site, logins)
	t.addWithheld(c.name, name, readMachineTime().since(machine).withheld())
	t.add(c.name, name+": longest pause, s", longestPause(logins.acknowledged, began).Seconds())
	t.add(c.name, name+": logins acknowledged", float64(len(logins.acknowledged)))
	t.add(c.name, name+": acknowledged logins lost", float64(logins.countLost()))
}

// cutPower permanently disconnects the master from all other hosts, and stops the logins once they succeed again.
func (s *sentinelSite) cutPower(logins *loginLoad) {
	master := s.master()
	s.disconnect(s.router, master, append(s.peersOf(master), s.clientHost))
	logins.awaitSuccess()
	logins.stop()
}

// partition disconnects the master from all hosts but the client's for partitionTime, and stops the logins. It returns
// when the old master has become a replica, so a login that is missing then is permanently lost.
func (s *sentinelSite) partition(logins *loginLoad) {
	master := s.master()
	reconnect := s.disconnect(s.router, master, s.peersOf(master))
	s.sleep(partitionTime)
	logins.awaitSuccess()
	logins.stop()
	reconnect()
	s.awaitInfo(master.address(redisPort), "role:slave")
}

// peersOf returns the hosts of the other nodes and of Valkey's Sentinels.
func (s *sentinelSite) peersOf(node host) []host {
	return slices.DeleteFunc(append([]host{s.sentinelHost}, s.nodeHosts...), func(h host) bool { return h == node })
}
