package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/loadtest"
)

// After a turn, the benchmark waits for the servers to finish their background work, which would slow down the next
// contestant. The servers are idle when they use at most idleCPU during one idlePeriod. The wait ends after maxSettle.
const (
	idlePeriod = 100 * time.Millisecond
	idleCPU    = 20 * time.Millisecond
	maxSettle  = 5 * time.Second
)

// runInterleaved keeps all servers running and measures them in short alternating periods, so that background load on
// the machine affects them equally.
func (b *bench) runInterleaved(ctx context.Context) error {
	groups := make(map[string]*serverGroup)
	// Entrants that share servers and a protocol also share their preloaded sessions.
	loads := make(map[[2]string]map[dataset]*loadtest.Bench)
	var participants []*participant
	for _, e := range b.entrants {
		name := cmp.Or(e.group, e.name)
		if groups[name] == nil {
			dir := filepath.Join(b.dir, name)
			err := os.Mkdir(dir, 0o700)
			if err == nil {
				groups[name], err = startServers(ctx, e, dir, "")
			}
			if err != nil {
				return err
			}
			defer groups[name].stop()
		}
		key := [2]string{name, e.speaks.flag}
		if loads[key] == nil {
			loads[key] = make(map[dataset]*loadtest.Bench)
		}
		t, err := newParticipant(ctx, e, groups[name], loads[key])
		if err != nil {
			return err
		}
		defer t.stopProxies()
		participants = append(participants, t)
	}
	for _, t := range participants {
		b.logf("preloading %s", t.name)
		for _, w := range b.o.workloads {
			if !t.entrant.runs(w) {
				continue
			}
			if err := b.prepare(ctx, t, w); err != nil {
				return err
			}
		}
		t.settle()
	}
	return b.takeTurns(ctx, participants)
}

// takeTurns runs all rounds. In each round, the participants run each workload one after another.
func (b *bench) takeTurns(ctx context.Context, participants []*participant) error {
	for round := range int(b.o.rounds) {
		b.logf("round %d of %d", round+1, b.o.rounds)
		for _, w := range b.o.workloads {
			for i := range participants {
				if round%2 == 1 { // reverse the order, so that no contestant always follows the same one
					i = len(participants) - 1 - i
				}
				t := participants[i]
				if !t.entrant.runs(w) {
					continue
				}
				m, err := b.runWorkload(ctx, t, w)
				if err != nil {
					return err
				}
				b.samples = append(b.samples, sample{round, t.name, w, newMetrics(m)})
				if !w.reads() {
					t.settle()
				}
			}
		}
	}
	return nil
}

// settle waits until the servers of f are idle. It returns immediately if the system does not report CPU time.
func (f *serverGroup) settle() {
	before, err := f.usage(f)
	for start := time.Now(); err == nil && time.Since(start) < maxSettle; {
		time.Sleep(idlePeriod)
		var after usage
		if after, err = f.usage(f); after.cpu.total()-before.cpu.total() <= idleCPU {
			return
		}
		before = after
	}
}
