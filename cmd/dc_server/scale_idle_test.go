package main

import (
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// measureIdle measures the wake-ups and CPU time of a cluster and a dc_client that have no clients.
func (s *scaleBench) measureIdle() {
	bin := filepath.Dir(os.Getenv(scaleOther))
	if os.Getenv(scaleOther) == "" {
		var err error
		bin, err = testutil.Programs(s.TempDir(), "dc_client")
		s.check(err)
	}
	proxy := s.few.servers.Proxy("proxy", bin, "-listen", "UNIX:"+filepath.Join(s.cfg.Dir, "proxy"))
	proxy.KillOnCleanup(s)
	s.check(proxy.Start())
	defer proxy.Kill()
	all := []*procs.Process{proxy, &waitLeader(s.T, s.ctx, s.few.servers...).Process}
	for _, server := range s.few.servers {
		if &server.Process != all[1] {
			all = append(all, &server.Process)
		}
	}
	sample := func() (wakeUps []int64, cpu time.Duration) {
		for _, p := range all {
			n, err := p.WakeUps()
			s.check(err)
			u, err := p.Usage()
			s.check(err)
			wakeUps, cpu = append(wakeUps, n), cpu+u.CPU
		}
		return wakeUps, cpu
	}
	s.sleep(2 * time.Second)
	const perMinute = float64(time.Minute / scaleTime)
	var total, cpu series
	each := make([]series, len(all))
	for range s.repeats {
		before, cpuBefore := sample()
		s.sleep(scaleTime)
		after, cpuAfter := sample()
		sum := 0.0
		for i := range all {
			n := float64(after[i]-before[i]) * perMinute
			each[i], sum = append(each[i], n), sum+n
		}
		total, cpu = append(total, sum), append(cpu, (cpuAfter-cpuBefore).Seconds()*perMinute)
	}
	s.check(proxy.Died())
	s.during.add("idle, wake-ups per minute", nil, total)
	for i := range all {
		s.during.add("of "+[]string{"dc_client", "the leader", "a follower"}[min(i, 2)], nil, each[i])
	}
	s.during.add("idle, CPU time per minute, s", nil, cpu)
}
