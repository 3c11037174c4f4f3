package main

import (
	"maps"
	"slices"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

func hitsFlags(set *config.Set) func(*lab) {
	duration := 40 * time.Second
	set.Duration(&duration, "duration", "least time per workload and round; Valkey's LRU clock counts whole seconds, "+
		"so a short time lowers its hit ratio")
	workloads := cacheWorkloads
	worksFlag(set, &workloads, func(w cacheWorkload) string { return w.name })
	return func(l *lab) {
		for _, w := range workloads {
			t := l.newTable(w.about)
			for round := 1; round <= l.rounds; round++ {
				l.logf("%s: round %d of %d", w.name, round, l.rounds)
				l.scope(func() { measureHits(l, t, w.steps(uint64(round)), duration) })
			}
		}
	}
}

// measureHits starts empty caches, and sends each step to all of them, so that their clocks see the same pauses. The
// first third of the steps warms the caches up.
func measureHits(l *lab, t *comparison, steps []cacheStep, duration time.Duration) {
	var replays []*replay
	for _, c := range l.startCaches() {
		replays = append(replays, &replay{cache: c, reads: map[string]float64{}, misses: map[string]float64{},
			written: map[string]bool{}})
	}
	began, machine := time.Now(), readMachineTime()
	for i, step := range steps {
		l.sleep(duration*time.Duration(i)/time.Duration(len(steps)) - time.Since(began))
		for _, r := range replays {
			r.send(step, i > len(steps)/3)
		}
	}
	for _, r := range replays {
		t.add(r.name, hitsFigure, 100-r.missedPercent(hitsFigure))
		t.add(r.name, loginsFigure, r.missedPercent(loginsFigure))
		t.add(r.name, locksFigure, r.missedPercent(locksFigure))
		t.add(r.name, "refused writes", float64(r.refused))
		t.add(r.name, "keys at the end", r.countKeys())
		t.addWithheld(r.name, "replay", readMachineTime().since(machine).withheld())
	}
}

// A replay holds the results of one workload at one cache.
type replay struct {
	cache
	reads, misses map[string]float64 // The key of both maps is a figure.
	written       map[string]bool    // written holds the names of all keys that were stored.
	refused       int                // refused counts the writes for which the cache had no space.
}

// send executes step. Its reads count only if measured is true.
func (r *replay) send(step cacheStep, measured bool) {
	var names []string
	for _, key := range step.reads {
		names = append(names, key.name)
	}
	var results []bool
	for part := range slices.Chunk(names, maxCacheBatch) {
		results = append(results, r.get(part)...)
	}
	var writes []cacheKey
	for i, found := range results {
		key := step.reads[i]
		if measured {
			r.reads[key.figure]++
		}
		if measured && !found {
			r.misses[key.figure]++
		}
		if !found && key.figure == hitsFigure && !slices.Contains(writes, key) {
			writes = append(writes, key)
		}
	}
	writes = append(writes, step.writes...)
	r.refused += r.set(writes)
	for _, key := range writes {
		r.written[key.name] = true
	}
}

// missedPercent returns the share of a figure's reads that missed. It is unknown if there were no such reads.
func (r *replay) missedPercent(figure string) float64 {
	return 100 * r.misses[figure] / r.reads[figure]
}

// countKeys returns the number of keys that the cache holds, which shows whether the capacities were equal.
func (r *replay) countKeys() (count float64) {
	for names := range slices.Chunk(slices.Collect(maps.Keys(r.written)), maxCacheBatch) {
		for _, found := range r.get(names) {
			if found {
				count++
			}
		}
	}
	return count
}
