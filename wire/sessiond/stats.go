package sessiond

import (
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
)

// statuses are what can come of a request.
var statuses = [...]wire.Status{
	wire.OK, wire.NotOK, wire.MatchingSession, wire.TimeoutRange, wire.DataRange, wire.Disconnected,
}

// Stats are a server's figures since it was made.
type Stats struct {
	Strangers  uint64 // requests dropped because they came from outside Config.Clients
	Late       uint64 // requests dropped because they had waited for longer than Config.MaxWait
	Broken     uint64 // requests dropped because they were none
	Ignored    uint64 // REMOVEs, without Config.AllowRemove
	Overloaded uint64 // requests dropped because Config.MaxRequests were under way
	InFlight   int    // requests under way

	outcomes [numCommands][len(statuses)]uint64
}

type counters struct {
	strangers, late, broken, ignored, overloaded atomic.Uint64

	outcomes [numCommands][len(statuses)]atomic.Uint64
}

// Each calls f for each command, "new", "get" and "remove", and each status, with how often there was that.
func (s *Stats) Each(f func(command string, status wire.Status, n uint64)) {
	for c := range s.outcomes {
		for i, n := range s.outcomes[c] {
			f(command(c).String(), statuses[i], n)
		}
	}
}

// count takes note of what came of a request.
func (s *Server) count(d *datagram, c command, status wire.Status) {
	i := len(statuses) - 1
	for j := range statuses {
		if statuses[j] == status {
			i = j
		}
	}
	s.counters.outcomes[c][i].Add(1)
	if s.cfg.Observe != nil {
		s.cfg.Observe(c.String(), status, time.Since(d.arrival))
	}
}

// Stats reads the server's figures; any goroutine may.
func (s *Server) Stats() Stats {
	f := &s.counters
	stats := Stats{Strangers: f.strangers.Load(), Late: f.late.Load(), Broken: f.broken.Load(),
		Ignored: f.ignored.Load(), Overloaded: f.overloaded.Load(), InFlight: len(s.slots)}
	for c := range f.outcomes {
		for i := range f.outcomes[c] {
			stats.outcomes[c][i] = f.outcomes[c][i].Load()
		}
	}
	return stats
}
