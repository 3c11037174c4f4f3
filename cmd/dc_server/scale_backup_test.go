package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/base/atomicfile"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// maintenanceRate is the number of requests per second that clients send during measureBackups.
const maintenanceRate = 2000

// measureBackups measures a backup, a compaction and a restore through a follower, in alternating rounds, while the
// cluster serves GETs and ADDs. It compares each operation's duration with the backup's, and the clients' p99 latency
// with their latency before the round.
func (s *scaleBench) measureBackups() {
	f, k := s.many, loadSpec{adds: 50, rate: maintenanceRate}
	path := filepath.Join(s.cfg.Dir, "backup")
	operations := []struct {
		name                   string
		do                     func(*admin.Client) error
		maxLatency             float64 // the target for the p99 latency, as a multiple of the usual p99 latency
		seconds, cpu, get, add series
	}{
		{name: "backup", maxLatency: 2, do: func(a *admin.Client) error { return s.backup(a, path) }},
		{name: "compact", maxLatency: 5, do: func(a *admin.Client) error { _, err := a.Compact(s.ctx); return err }},
		{name: "restore", maxLatency: 5, do: func(a *admin.Client) error { return s.restore(a, path) }},
	}
	var usualGet, usualAdd series
	for range s.repeats {
		usual := s.run(f, k, scaleTime)
		usualGet, usualAdd = append(usualGet, usual.p99(wire.OpGet)), append(usualAdd, usual.p99(wire.OpAdd))
		for i := range operations {
			op, a := &operations[i], s.follower(f).Admin()
			during := s.runDuring(f, k, func() {
				began := time.Now()
				s.check(op.do(a))
				op.seconds = append(op.seconds, time.Since(began).Seconds())
			})
			a.Close()
			op.cpu = append(op.cpu, during.cpu.Seconds())
			op.get, op.add = append(op.get, during.p99(wire.OpGet)), append(op.add, during.p99(wire.OpAdd))
			s.Logf("%s: %.1f s", op.name, op.seconds[len(op.seconds)-1])
			s.check(f.settle(s.ctx))
		}
	}
	for i, op := range operations {
		if i == 0 {
			s.during.add("backup, s", nil, op.seconds).atMost(60, op.seconds)
		} else {
			r := s.during.add("backup and "+op.name+", s", operations[0].seconds, op.seconds)
			r.atMost(3, r.ratio())
		}
		s.during.add("CPU time of the nodes, s", nil, op.cpu)
		r := s.during.add("GET, p99, ms", usualGet, op.get)
		r.atMost(op.maxLatency, r.ratio())
		r = s.during.add("ADD, p99, ms", usualAdd, op.add)
		r.atMost(op.maxLatency, r.ratio())
	}
}

// backup writes a backup to the file at path and verifies it, as "dc_admin backup" does.
func (s *scaleBench) backup(a *admin.Client, path string) error {
	from, err := a.Backup(s.ctx)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	_, err = raftstore.ReadBackup(io.TeeReader(from, to), nil)
	return errors.Join(err, to.Commit(), to.Close())
}

// restore replaces the cluster's data with the backup at path.
func (s *scaleBench) restore(a *admin.Client, path string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	_, err = a.Restore(s.ctx, from, true)
	return err
}
