package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/testkit/procs"
)

const (
	slowFailover = 300 * time.Millisecond
	// failoverPhase is the longest pause before a kill, which lets the kill fall anywhere between two heartbeats.
	failoverPhase = 50 * time.Millisecond
)

// failoverFigures names the times from a kill to the next successful responses of the two surviving nodes.
var failoverFigures = []string{"next ADD at either survivor", "next ADD at both", "next GET at either survivor",
	"next GET at both"}

func failoverFlags(set *config.Set) func(*lab) {
	var logs bool
	set.Bool(&logs, "logs", fmt.Sprintf("print the survivors' log messages of each failover that takes more than %v",
		slowFailover))
	return func(l *lab) {
		for _, raftLog := range []string{"bolt", "wal"} {
			l.scope(func() { measureFailovers(l, raftLog, logs) })
		}
	}
}

// A failoverCluster is a cluster of three nodes whose leader is killed repeatedly.
type failoverCluster struct {
	*system
	known session // known is the session that the reading clients fetch.
	added uint64
}

// measureFailovers kills the leader of each build's cluster with SIGKILL once per round, and measures the time until
// the two survivors serve writes and linearizable reads. It fails only if a response is wrong or never arrives.
func measureFailovers(l *lab, raftLog string, logs bool) {
	var clusters []*failoverCluster
	for _, b := range l.builds {
		f := &failoverCluster{system: l.startNodes(b, nodes, "-raft-log", raftLog),
			known: session{[]byte("known"), []byte("to all")}}
		c, err := newFailoverClient(f.nodes[0])
		l.check(err)
		ctx, cancel := context.WithTimeout(l.ctx, stepTimeout)
		err = c.Add(ctx, f.known.id, f.known.data, 24*time.Hour)
		cancel()
		c.Close()
		l.check(err)
		clusters = append(clusters, f)
	}
	t := l.newTable("Failover with -raft-log " + raftLog)
	alternate(l, clusters, func(f *failoverCluster) {
		machine, victim := readMachineTime(), f.leader()
		f.kill(t, victim, logs)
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

// kill kills victim while clients send requests to the two other nodes, and adds to t how long they took to respond
// again. It describes a slow failover in a note, with the survivors' log messages if logs is true.
func (f *failoverCluster) kill(t *comparison, victim *procs.Server, logs bool) {
	ctx, cancel := context.WithTimeout(f.ctx, stepTimeout)
	defer cancel()
	survivors := f.nodes.Without(victim)
	probes, err := f.startProbes(ctx, survivors)
	f.check(err)
	defer probes.stop()
	_, err = probes.waitFirstReplies(ctx, time.Now())
	f.check(err)
	f.sleep(rand.N(failoverPhase))
	killed := time.Now()
	victim.Kill()
	took, err := probes.waitFirstReplies(ctx, killed)
	f.check(err)
	add, get := took[:2], took[2:]
	for i, d := range []time.Duration{slices.Min(add), slices.Max(add), slices.Min(get), slices.Max(get)} {
		t.add(f.name, failoverFigures[i]+", ms", d.Seconds()*1e3)
	}
	if slices.Max(took) <= slowFailover {
		return
	}
	note := fmt.Sprintf("%s: a slow failover after %s was killed at %s", f.name, victim.Name,
		killed.Format("15:04:05.000"))
	for i, n := range survivors {
		note += fmt.Sprintf("\n%s: ADD %d ms, GET %d ms", n.Name, add[i].Milliseconds(), get[i].Milliseconds())
		if logs {
			note += "\n" + loggedBetween(n.Log(), killed, killed.Add(slices.Max(took)))
		}
	}
	t.notes = append(t.notes, note)
}

// restart starts n, and waits until it has caught up with the leader's commit index.
func (f *failoverCluster) restart(n *procs.Server) {
	f.check(n.Start())
	goal, err := f.leader().Status(f.ctx)
	f.check(err)
	f.until(func() error {
		status, err := n.Status(f.ctx)
		if err == nil && status.Applied < goal.Commit {
			return fmt.Errorf("%s has not caught up", n.Name)
		}
		return err
	})
}
