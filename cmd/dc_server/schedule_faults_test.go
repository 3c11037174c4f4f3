package main

import (
	"syscall"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// faults lists the faults that TestSchedules injects. All nodes are voters when a fault begins, and they must be able
// to become voters again after it.
var faults = []struct {
	name    string
	happens func(*schedule)
}{
	{"kill", func(s *schedule) {
		s.restart(s.randomNodes(), func(n *daemons.Server) { n.Kill() })
	}},
	{"stop", func(s *schedule) {
		s.restart(s.randomNodes(), func(n *daemons.Server) { testutil.OK(s.t, n.Stop()) })
	}},
	{"freeze", func(s *schedule) {
		victims := s.randomNodes()
		for _, n := range victims {
			testutil.OK(s.t, n.Freeze())
		}
		// Some outages last until Redis clients give up on their waiting commands.
		randomPause(s.rng, int(redisClientTimeout.Milliseconds()))
		for _, n := range victims {
			testutil.OK(s.t, n.Signal(syscall.SIGCONT))
		}
	}},
	{"wipe", func(s *schedule) {
		s.restart(s.randomNodes()[:1], func(n *daemons.Server) {
			n.Kill()
			s.wipe(n)
		})
	}},
	{"leave, join", func(s *schedule) {
		s.restart(s.randomNodes()[:1], func(n *daemons.Server) {
			a := adminClient(s.t, n)
			testutil.Until(s.t, func() error { return a.Leave(s.ctx) })
			_, err := n.Wait(s.ctx)
			testutil.OK(s.t, err)
			s.wipe(n)
		})
	}},
	{"move", func(s *schedule) {
		s.restart(s.randomNodes(), func(n *daemons.Server) {
			n.Kill()
			to, err := procs.FreeAddresses(1)
			testutil.OK(s.t, err)
			n.Peer = to[0]
			s.setClusterFlags()
		})
	}},
	{"recover", recoverOne},
	{"transfer", func(s *schedule) {
		// Ignore the error, because a leadership transfer may fail, for example if the target node is lagging.
		_ = adminClient(s.t, s.randomNodes()[0]).Transfer(s.ctx, s.randomNodes()[0].Name)
	}},
	{"compact", func(s *schedule) {
		_, err := adminClient(s.t, s.randomNodes()[0]).Compact(s.ctx)
		testutil.OK(s.t, err)
	}},
	{"backup", func(s *schedule) {
		testutil.Until(s.t, func() error { // retry, since there may briefly be no leader
			from, err := adminClient(s.t, s.randomNodes()[0]).Backup(s.ctx)
			if err != nil {
				return err
			}
			defer from.Close()
			_, err = offline.ReadBackup(from, nil)
			return err
		})
	}},
	{"full disk", func(s *schedule) {
		if s.disks == nil {
			return
		}
		var free []func()
		for _, i := range s.rng.Perm(len(s.disks))[:1+s.rng.IntN(len(s.disks))] {
			free = append(free, testutil.FillDisk(s.t, s.disks[i].dir, int64(s.rng.IntN(20<<20))))
		}
		randomPause(s.rng, 4000)
		for _, f := range free {
			f()
		}
	}},
	{"slow followers", slowFollowers},
	{"slow disk", func(s *schedule) {
		if s.disks == nil {
			return
		}
		slow := s.rng.Perm(len(s.disks))[:1+s.rng.IntN(len(s.disks))]
		for _, i := range slow {
			s.disks[i].slow.Store(true)
		}
		randomPause(s.rng, 4000)
		for _, i := range slow {
			s.disks[i].slow.Store(false)
		}
	}},
}

// randomNodes returns a random non-empty subset of the nodes, in random order.
func (s *schedule) randomNodes() (list daemons.Cluster) {
	for _, i := range s.rng.Perm(len(s.servers))[:1+s.rng.IntN(len(s.servers))] {
		list = append(list, s.servers[i])
	}
	return list
}

// restart stops the listed nodes with the given function, and then starts them again after random delays.
func (s *schedule) restart(list daemons.Cluster, end func(*daemons.Server)) {
	for _, n := range list {
		end(n)
	}
	for _, n := range list {
		randomPause(s.rng, 500)
		testutil.OK(s.t, n.Start())
	}
}

// setClusterFlags sets the command-line flags of every node, including a -cluster flag that lists the nodes' current
// peer addresses. The flags take effect when each node next starts.
func (s *schedule) setClusterFlags() {
	for _, n := range s.servers {
		n.Flags("-cluster", s.servers.Members(), "-raft-log", s.logKind, "-redis", "UNIX:"+redisSocket(n),
			"-allow-flush")
	}
}

func redisSocket(n *daemons.Server) string { return n.Dir + ".redis" }

// recoverOne wipes the data of two nodes and recovers the cluster from the third. No acknowledged write is lost,
// because the clients are paused and the third node has caught up first.
func recoverOne(s *schedule) {
	goOn := s.history.pauseClients()
	defer goOn()
	left := s.randomNodes()[0]
	testutil.Until(s.t, func() error {
		var last uint64
		for _, n := range s.servers {
			st, err := n.Status(s.ctx)
			if err != nil {
				return err
			}
			last = max(last, st.LastIndex)
		}
		if st, err := left.Status(s.ctx); err != nil || st.LastIndex < last {
			return notHealthyError(left.Name)
		}
		return nil
	})
	lost := s.servers.Without(left)
	s.servers.Kill()
	for _, n := range lost {
		s.wipe(n)
	}
	_, err := offline.Recover(s.ctx, left.Dir, nil, true)
	testutil.OK(s.t, err)
	testutil.OK(s.t, left.Start())
	for _, n := range lost {
		testutil.OK(s.t, n.Start())
	}
}
