package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/procfs"
)

const (
	maxIdleRounds = 3
	// idleTime is the duration of one measurement. It includes one renewal of a proxy's subscription counts.
	idleTime = 3 * time.Second
	// settleTime is how long the servers get to finish the work that new connections cause.
	settleTime = 500 * time.Millisecond
)

// measureIdleClients measures how much CPU time n idle waiters and n idle subscribers add to all processes of each
// system. Every client has its own key or channel. Idle systems do not disturb each other, so they are measured at the
// same time.
func measureIdleClients(l *lab, systems []*system, t *comparison, n int) {
	for _, s := range systems {
		for _, p := range s.proxies { // A proxy keeps watching for some seconds after its last subscriber has left.
			p.Kill()
			l.check(p.Start())
		}
		s.awaitWrites()
	}
	machine, baseline := readMachineTime(), cpuPercent(l, systems)
	for i, s := range systems {
		t.add(s.name, "no clients: % of a core", baseline[i])
	}
	name := func(i int) string { return fmt.Sprint("idle:", i) }
	for _, clients := range []string{"waiters", "subscribers"} {
		l.scope(func() {
			for _, s := range systems {
				conns := l.dial(s.consumers, n)
				if clients == "subscribers" {
					s.subscribe(conns, name)
					continue
				}
				for i, conn := range conns {
					l.check(conn.Send([]string{"BRPOP", name(i), "0"}))
				}
			}
			for i, percent := range cpuPercent(l, systems) {
				t.add(systems[i].name, fmt.Sprintf("%d idle %s: additional %% of a core", n, clients),
					percent-baseline[i])
			}
		})
	}
	t.addWithheld(systems[0].name, "idle clients", readMachineTime().since(machine).withheld())
}

// cpuPercent returns the CPU utilization of each system during idleTime, in percent of one core.
func cpuPercent(l *lab, systems []*system) (percent []float64) {
	l.sleep(settleTime)
	var before []time.Duration
	for _, s := range systems {
		before = append(before, s.cpuTime())
	}
	l.sleep(idleTime)
	for i, s := range systems {
		percent = append(percent, 100*(s.cpuTime()-before[i]).Seconds()/idleTime.Seconds())
	}
	return percent
}

// cpuTime returns the CPU time that the threads of the system's processes have used. It reads Linux's scheduler
// statistics, because procs.Usage counts in steps of 10 ms, which is too coarse here.
func (s *system) cpuTime() (total time.Duration) {
	for _, p := range slices.Concat(s.servers, s.proxies) {
		threads, err := procfs.AllThreads(p.Pid())
		s.check(err)
		for _, thread := range threads {
			stat, err := thread.Schedstat()
			s.check(err)
			total += time.Duration(stat.RunningNanoseconds)
		}
	}
	return total
}
