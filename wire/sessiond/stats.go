package sessiond

import (
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
)

// statuses lists the result statuses that have a request counter in the server's statistics.
var statuses = [...]wire.Status{
	wire.OK, wire.NotOK, wire.MatchingSession, wire.TimeoutRange, wire.DataRange, wire.Disconnected,
}

// Stats holds a server's statistics. Counters are totals since the server was created.
type Stats struct {
	Strangers  uint64 // requests dropped because they came from outside Config.Clients
	Late       uint64 // requests dropped because they were queued for longer than Config.MaxWait
	Broken     uint64 // datagrams dropped because they were malformed
	Ignored    uint64 // REMOVE requests ignored because Config.AllowRemove is false
	Overloaded uint64 // requests dropped because Config.MaxRequests were in flight
	InFlight   int    // requests currently executing

	outcomes [numCommands][len(statuses)]uint64
}

type counters struct {
	strangers, late, broken, ignored, overloaded atomic.Uint64

	outcomes [numCommands][len(statuses)]atomic.Uint64
}

// Each calls f for every combination of command ("new", "get" or "remove") and result status. n is the number of
// requests with that command and status.
func (s *Stats) Each(f func(command string, status wire.Status, n uint64)) {
	for c := range s.outcomes {
		for i, n := range s.outcomes[c] {
			f(command(c).String(), statuses[i], n)
		}
	}
}

// count records the result status of the request d in the statistics, and calls Config.Observe.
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

// Stats returns the server's current statistics. It is safe for concurrent use.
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
