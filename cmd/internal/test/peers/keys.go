package main

import (
	"fmt"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
)

// keysPatterns holds the patterns that are measured. Both match only a few keys.
var keysPatterns = []string{"page:7777*", "*:7777:*"}

// A keysBench measures the CPU time of KEYS on a standalone node and on Valkey.
type keysBench struct {
	*lab
	keys  uint64
	calls uint64 // calls is the number of commands per pattern and round.
}

func keysFlags(set *config.Set) func(*lab) {
	b, lengths := keysBench{keys: 500_000, calls: 10}, []int{16, 60, 120}
	set.Count(&b.keys, maxSessions, "keys", "number of keys")
	set.Count(&b.calls, maxSessions, "commands", "number of commands per pattern and round")
	numbersFlag(set, &lengths, 16, 250, "lengths", "lengths of the keys in bytes; the default is 16,60,120")
	return func(l *lab) {
		b.lab = l
		for _, length := range lengths {
			l.scope(func() { b.measure(length) })
		}
	}
}

// measure adds the table for keys of the given length.
func (b keysBench) measure(length int) {
	table := b.newTable(fmt.Sprintf("KEYS on %d keys of %d bytes, on one server", b.keys, length))
	systems := b.startStandalone("-sessions", "0")
	if b.installed("valkey-server", valkeyPackage) {
		systems = append(systems, b.startSingle("Valkey", "valkey-server"))
	}
	for _, s := range systems {
		b.logf("filling %s with keys of %d bytes", s.name, length)
		b.fill(s, length)
	}
	for _, pattern := range keysPatterns {
		alternate(b.lab, systems, func(s *system) {
			s.meter(table, s.name, pattern, func() float64 {
				b.check(s.send(1, int(b.calls), func(int) []string { return []string{"KEYS", pattern} }))
				return float64(b.calls)
			})
		})
	}
}

// fill stores the keys in s, and waits until s is idle.
func (b keysBench) fill(s *system, length int) {
	s.awaitWrites()
	keys := int(b.keys)
	b.check(s.send(1, (keys+fillBatch-1)/fillBatch, func(batch int) []string {
		words := []string{"MSET"}
		for i := batch * fillBatch; i < min(keys, (batch+1)*fillBatch); i++ {
			key := fmt.Sprintf("page:%d:", i)
			words = append(words, key+strings.Repeat("x", length-len(key)), "x")
		}
		return words
	}))
	s.awaitQuiet()
}
