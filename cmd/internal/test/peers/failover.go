package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

// failoverPhase is the longest pause before a fault, which lets the fault fall anywhere between two heartbeats.
const failoverPhase = 100 * time.Millisecond

// signalDelay is the time that a signal gets to take effect. Earlier requests do not count, because the old leader may
// still serve them.
const signalDelay = 5 * time.Millisecond

// A leaderFault is a way in which a leader fails.
type leaderFault struct {
	name   string
	signal syscall.Signal
	slow   time.Duration // A failover of distcache that takes longer than slow gets a note in the report.
}

// leaderFaults lists the faults to measure. A frozen process closes no connection, like a machine without power.
var leaderFaults = []leaderFault{
	{"silent", syscall.SIGSTOP, time.Second},
	{"killed", syscall.SIGKILL, 300 * time.Millisecond},
}

// failoverFigures names the times from a fault to the next successful responses of the two surviving nodes.
var failoverFigures = []string{"next ADD at either survivor", "next ADD at both", "next GET at either survivor",
	"next GET at both"}

func failoverFlags(set *config.Set) func(*lab) {
	var logs bool
	set.Bool(&logs, "logs", "print the survivors' log messages of each slow failover")
	sentinelRounds := uint64(3)
	set.Count(&sentinelRounds, maxRounds, "sentinel-rounds", "number of rounds of the workload sentinel")
	var works []string
	for _, fault := range leaderFaults {
		works = append(works, fault.name)
	}
	works = append(works, "sentinel")
	worksFlag(set, &works, func(name string) string { return name })
	return func(l *lab) {
		for _, fault := range leaderFaults {
			if slices.Contains(works, fault.name) {
				l.scope(func() { measureFailovers(l, fault, logs) })
			}
		}
		if slices.Contains(works, "sentinel") {
			l.rounds = int(sentinelRounds)
			compareWithSentinel(l)
		}
	}
}

// measureFailovers makes the leader of each cluster fail once per round, and measures the time until the two survivors
// serve writes and linearizable reads. It fails only if a response is wrong or never arrives.
func measureFailovers(l *lab, fault leaderFault, logs bool) {
	clusters := l.startFailoverClusters()
	t := l.newTable("Failover from a " + fault.name + " leader")
	alternate(l, clusters, func(f *failoverCluster) {
		machine, victim := readMachineTime(), f.leader()
		f.failOver(t, victim, fault, logs)
		t.addWithheld(f.name, "failover", readMachineTime().since(machine).withheld())
		f.restart(victim)
	})
	for _, f := range clusters {
		for _, figure := range failoverFigures {
			sorted := slices.Sorted(slices.Values(t.values[[2]string{f.name, figure + ", ms"}]))
			t.add(f.name, figure+", 90th percentile, ms", sorted[(len(sorted)-1)*9/10])
		}
	}
}

// failOver applies fault to the node victim while clients send requests to the two other nodes, and adds to t how long
// they took to respond again. It describes a slow failover in a note, with the survivors' log messages if logs is true.
func (f *failoverCluster) failOver(t *comparison, victim int, fault leaderFault, logs bool) {
	ctx, cancel := context.WithTimeout(f.ctx, stepTimeout)
	defer cancel()
	survivors := []int{(victim + 1) % nodes, (victim + 2) % nodes}
	probes, err := f.startProbes(ctx, survivors)
	f.check(err)
	defer probes.stop()
	_, err = probes.waitFirstReplies(ctx, time.Now())
	f.check(err)
	f.sleep(rand.N(failoverPhase))
	failed := time.Now()
	f.check(f.servers[victim].Signal(fault.signal))
	took, err := probes.waitFirstReplies(ctx, failed.Add(signalDelay))
	f.check(err)
	for i := range took {
		took[i] += signalDelay
	}
	add, get := took[:2], took[2:]
	for i, d := range []time.Duration{slices.Min(add), slices.Max(add), slices.Min(get), slices.Max(get)} {
		t.add(f.name, failoverFigures[i]+", ms", d.Seconds()*1e3)
	}
	if !f.isOurs || slices.Max(took) <= fault.slow {
		return
	}
	note := fmt.Sprintf("%s: a slow failover after %s failed at %s", f.name, nodeName(victim),
		failed.Format("15:04:05.000"))
	for i, n := range survivors {
		note += fmt.Sprintf("\n%s: ADD %d ms, GET %d ms", nodeName(n), add[i].Milliseconds(), get[i].Milliseconds())
		if logs {
			note += "\n" + loggedBetween(f.servers[n].Log(), failed, failed.Add(slices.Max(took)))
		}
	}
	t.notes = append(t.notes, note)
}
