package main

import (
	"bytes"
	"fmt"
	"os"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// follower returns a node of f that is not the leader. For a single-node cluster it returns the only node.
func (s *scaleBench) follower(f *benchCluster) *procs.Server {
	s.Helper()
	leader := waitLeader(s.T, s.ctx, f.servers...)
	for _, server := range f.servers {
		if server != leader {
			return server
		}
	}
	return leader
}

func (s *scaleBench) status(server *procs.Server) raftstore.Status {
	s.Helper()
	st, err := server.Status(s.ctx)
	s.check(err)
	return st
}

func (s *scaleBench) usage(server *procs.Server) procs.Usage {
	s.Helper()
	u, err := server.Usage()
	s.check(err)
	return u
}

// measureRestarts stops a node during writes, with SIGKILL and with SIGTERM, and measures how long the node takes to
// serve reads after a restart.
func (s *scaleBench) measureRestarts() {
	for _, end := range []struct {
		how string
		do  func(*procs.Server)
	}{
		{"kill -9", (*procs.Server).Kill},
		{"SIGTERM", func(server *procs.Server) { s.check(server.Stop()) }},
	} {
		var wall, cpu [2]series
		for range scaleRounds {
			for i, f := range []*benchCluster{s.few, s.many} {
				server := s.follower(f)
				s.check(f.warm("*.db"))
				s.do(f, loadSpec{adds: 100}, func() {
					s.sleep(time.Second)
					end.do(server)
				})
				took, used := s.timeToFirstResponse(f, server)
				wall[i], cpu[i] = append(wall[i], took.Seconds()), append(cpu[i], used.Seconds())
				if i == 1 {
					s.Logf("restart after %s: %v", end.how, took)
				}
				waitLeader(s.T, s.ctx, f.servers...)
				s.check(f.settle(s.ctx))
			}
		}
		s.bySize.add("restart after "+end.how+", s", wall[0], wall[1]).atMost(3, wall[1])
		s.bySize.add("restart after "+end.how+", CPU time, s", cpu[0], cpu[1])
	}
	s.recordMemory("after restarts")
}

// timeToFirstResponse starts server, and returns the wall-clock time and CPU time that it used until its first
// successful GET.
func (s *scaleBench) timeToFirstResponse(f *benchCluster, server *procs.Server) (took, cpu time.Duration) {
	s.Helper()
	began := time.Now()
	s.check(server.Start())
	c, err := client.New(server.Listen.String(), client.WithTimeout(10*time.Second))
	s.check(err)
	defer c.Close()
	id, want := f.load.Session(0)
	for {
		data, err := c.Get(s.ctx, id)
		if err == nil {
			took, cpu = time.Since(began), s.usage(server).CPU
			if !bytes.Equal(data, want) {
				s.Error("the first response has wrong data")
			}
			return took, cpu
		}
		if !server.Running() || s.ctx.Err() != nil {
			s.Fatalf("the server does not respond: %v", err)
		}
		s.sleep(2 * time.Millisecond)
	}
}

// thirdOfCapacity measures the maximum throughput of the cluster f, and returns a workload with a third of that rate.
// This leaves capacity for an operation such as a backup. The last parameter is the percentage of requests that are
// writes.
func (s *scaleBench) thirdOfCapacity(f *benchCluster, adds int) loadSpec {
	s.Helper()
	o := s.run(f, loadSpec{adds: adds}, scaleTime)
	s.check(f.settle(s.ctx))
	return loadSpec{adds: adds, rate: o.Total.PerSecond / 3}
}

// measureJoins adds new nodes to the cluster, one at a time and under load. It measures how long each join takes and
// how the join affects client latency.
func (s *scaleBench) measureJoins() {
	f, k := s.many, s.thirdOfCapacity(s.many, 50)
	var seconds, cpu series
	var rate, get, add, refused [2]series
	note := func(i int, o *loadResult) {
		rate[i], refused[i] = append(rate[i], o.Total.PerSecond), append(refused[i], float64(o.refused()))
		get[i] = append(get[i], o.p99(wire.OpGet))
		add[i] = append(add[i], o.p99(wire.OpAdd))
	}
	for i := range s.repeats {
		note(0, s.run(f, k, scaleLonger))
		server, err := procs.NewServer(s.cfg, fmt.Sprintf("joiner%d", i))
		s.check(err)
		server.Flags("-peer", server.Peer, "-join", f.servers[0].Peer, "-sessions", "0")
		note(1, s.runDuring(f, k, func() {
			began := time.Now()
			startAll(s.T, procs.Cluster{server})
			s.waitJoined(f, server.Name)
			seconds = append(seconds, time.Since(began).Seconds())
			cpu = append(cpu, s.usage(server).CPU.Seconds())
		}))
		s.Logf("%s joined in %.1f s", server.Name, seconds[i])
		a := server.Admin()
		s.check(a.Leave(s.ctx))
		a.Close()
		_, err = server.Wait(s.ctx)
		s.check(err)
		s.check(os.RemoveAll(server.Dir))
		s.check(f.settle(s.ctx))
	}
	s.during.add("a node joins, s", nil, seconds).atMost(30, seconds)
	s.during.add("CPU time of the new node, s", nil, cpu)
	s.during.add(fmt.Sprintf("%.0f GET and ADD per second, served", k.rate), rate[0], rate[1])
	s.during.add("and DISCONNECTED", refused[0], refused[1])
	r := s.during.add("GET, p99, ms", get[0], get[1])
	r.atMost(2, r.ratio())
	r = s.during.add("ADD, p99, ms", add[0], add[1])
	r.atMost(2, r.ratio())
}

// waitJoined waits until the named node is a voter and has nearly caught up with the leader.
func (s *scaleBench) waitJoined(f *benchCluster, name string) {
	const near = 64 // the lag, in Raft log entries, below which a node counts as caught up
	a := f.servers[0].Admin()
	defer a.Close()
	for s.ctx.Err() == nil {
		members, err := a.Members(s.ctx)
		s.check(err)
		for _, m := range members {
			if m.Name == name && m.Voter && m.Lag < near && m.Sessions >= f.load.Sessions {
				return
			}
		}
		s.sleep(50 * time.Millisecond)
	}
}

// measureCompactions measures compaction of the leader's files under load: several times with all sessions present, and
// once after 90% of them have been removed.
func (s *scaleBench) measureCompactions() {
	f, k := s.many, s.thirdOfCapacity(s.many, 100)
	s.compact(f, k, "full", s.repeats)
	s.check(f.load.Keep(s.ctx, f.load.Sessions/10))
	s.check(f.settle(s.ctx))
	s.compact(f, k, "a tenth left", 1)
}

func (s *scaleBench) compact(f *benchCluster, k loadSpec, what string, times int) {
	var seconds series
	var state, log, rate, refused, p99 [2]series
	for range times {
		before := s.run(f, k, scaleLonger)
		leader := waitLeader(s.T, s.ctx, f.servers...)
		var c raftstore.Compacted
		during := s.runDuring(f, k, func() {
			a := leader.Admin()
			defer a.Close()
			began := time.Now()
			var err error
			c, err = a.Compact(s.ctx)
			s.check(err)
			seconds = append(seconds, time.Since(began).Seconds())
		})
		for i, o := range []*loadResult{before, during} {
			rate[i], refused[i] = append(rate[i], o.Total.PerSecond), append(refused[i], float64(o.refused()))
			p99[i] = append(p99[i], o.p99(wire.OpAdd))
			state[i] = append(state[i], float64([]int64{c.StateBefore, c.StateAfter}[i])/(1<<20))
			log[i] = append(log[i], float64([]int64{c.LogBefore, c.LogAfter}[i])/(1<<20))
		}
		s.check(f.settle(s.ctx))
	}
	s.during.add("compaction, "+what+", s", nil, seconds)
	s.during.add("state file, MiB, before and after it", state[0], state[1])
	s.during.add("log, MiB, before and after it", log[0], log[1])
	s.during.add(fmt.Sprintf("%.0f ADD per second, served", k.rate), rate[0], rate[1])
	s.during.add("and DISCONNECTED", refused[0], refused[1])
	r := s.during.add("ADD, p99, ms", p99[0], p99[1])
	r.atMost(1.5, r.ratio())
}
