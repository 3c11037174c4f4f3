package main

import (
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
)

// measureIdle measures the wake-ups and the CPU time of an empty cluster and a dc_client that have no clients.
func (s *scaleBench) measureIdle() {
	t, leader := s.newTable(fmt.Sprintf("%s, nodes: %d, idle", s.build.name, len(s.few.nodes))), s.few.leader()
	proxy := s.few.nodes.Proxy("proxy", s.build.dir, "-listen", "UNIX:"+s.tempDir()+"/proxy")
	s.start(proxy)
	defer proxy.Kill()
	all, roles := []*procs.Process{proxy, &leader.Process}, []string{"dc_client", "leader"}
	for i, n := range s.few.nodes.Without(leader) {
		all, roles = append(all, &n.Process), append(roles, fmt.Sprint("follower ", i+1))
	}
	// sample returns the wake-ups and the CPU seconds of each process, and then their sums.
	sample := func() (list [][2]float64) {
		var total [2]float64
		for _, p := range all {
			wakeUps, err := p.WakeUps()
			s.check(err)
			cpu := s.usageOf(p).CPU.Seconds()
			list, total = append(list, [2]float64{float64(wakeUps), cpu}),
				[2]float64{total[0] + float64(wakeUps), total[1] + cpu}
		}
		return append(list, total)
	}
	s.sleep(2 * time.Second)
	for range s.repeats {
		before, machine := sample(), readMachineTime()
		s.sleep(s.duration)
		after := sample()
		for i, role := range append(roles, "all") {
			t.add("idle", role+": wake-ups per minute", (after[i][0]-before[i][0])/s.duration.Minutes())
			t.add("idle", role+": CPU seconds per minute", (after[i][1]-before[i][1])/s.duration.Minutes())
		}
		t.addWithheld("idle", "no clients", readMachineTime().since(machine).withheld())
	}
}
