package messages

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

const (
	idleClients   = 1000
	maxIdleRounds = 3
	// idleTime is the duration of one measurement. It includes one renewal of a proxy's subscription counts.
	idleTime = 3 * time.Second
	// settleTime is how long the servers get to finish the work that new connections cause.
	settleTime = 500 * time.Millisecond
)

// measureIdle measures how much CPU time idle waiters and idle subscribers add to all processes of each system. Every
// client has its own key or channel. Idle systems do not disturb each other, so they are measured at the same time.
func measureIdle(systems []*system) {
	for _, s := range systems {
		s.restartProxies() // A proxy keeps watching for some seconds after its last subscriber has left.
	}
	baseline := cpuPercent(systems)
	for i, s := range systems {
		s.record("no clients: % of a core", baseline[i])
	}
	name := func(i int) string { return fmt.Sprint("idle:", i) }
	for _, clients := range []string{"waiters", "subscribers"} {
		var closers []func()
		for _, s := range systems {
			conns, closeAll := s.dial(s.consumers, idleClients)
			closers = append(closers, closeAll)
			if clients == "subscribers" {
				s.subscribe(conns, name)
				continue
			}
			for i, conn := range conns {
				testutil.OK(s.t, conn.Send([]string{"BRPOP", name(i), "0"}))
			}
		}
		for i, percent := range cpuPercent(systems) {
			systems[i].record(fmt.Sprintf("%d idle %s: additional %% of a core", idleClients, clients),
				percent-baseline[i])
			closers[i]()
		}
	}
}

// cpuPercent returns the CPU utilization of each system during idleTime, in percent of one core.
func cpuPercent(systems []*system) (percent []float64) {
	time.Sleep(settleTime)
	var before []time.Duration
	for _, s := range systems {
		before = append(before, s.cpuTime())
	}
	time.Sleep(idleTime)
	for i, s := range systems {
		percent = append(percent, 100*(s.cpuTime()-before[i]).Seconds()/idleTime.Seconds())
	}
	return percent
}

// cpuTime returns the CPU time that the threads of the system's processes have used. It reads Linux's scheduler
// statistics, because procs.Usage counts in steps of 10 ms, which is too coarse here.
func (s *system) cpuTime() (sum time.Duration) {
	for _, p := range s.processes {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.Pid())) // The pattern is valid.
		if len(files) == 0 {
			s.t.Fatalf("/proc has no scheduler statistics for %s", p.Name)
		}
		for _, file := range files {
			var nanoseconds int64
			text, err := os.ReadFile(file)
			testutil.OK(s.t, err)
			_, err = fmt.Sscan(string(text), &nanoseconds)
			testutil.OK(s.t, err)
			sum += time.Duration(nanoseconds)
		}
	}
	return sum
}
