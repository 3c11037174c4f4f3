package server

import (
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
)

// statuses are the answers that are counted each for itself; others that a store makes up are counted together.
var statuses = [...]wire.Status{
	wire.OK, wire.NotOK, wire.Disconnected, wire.Corrupt, wire.MatchingSession, wire.TimeoutRange, wire.IDRange,
	wire.DataRange, wire.OtherVersion,
}

// Stats are a server's figures since it was made. They are read one by one: a request that is being counted may be in
// some and not yet in others.
type Stats struct {
	serve.Stats // of connections and bytes

	// Answers counts by operation (see wire.OpAt), then in the order of Statuses; the last is for any other status.
	// Programs use this type, so it keeps its size.
	Answers [wire.ClientOps][10]uint64

	extended [extendedOps][10]uint64 // the same for the operations that came later; the last is for those not known here
}

const extendedOps = wire.StateOpsNow - wire.StateOps + 1

// extendedIndex numbers the operations that are not in Stats.Answers.
func extendedIndex(op wire.Op) int {
	if op < wire.OpRead || op >= wire.ClassState.Op(wire.StateOpsNow) {
		return extendedOps - 1
	}
	return int(op - wire.OpRead)
}

// Statuses is the order of the second index of Stats.Answers. It stays as it is.
func Statuses() []wire.Status { return statuses[:] }

// Requests is the number of all requests answered.
func (s *Stats) Requests() uint64 {
	var sum uint64
	for _, op := range s.Answers {
		for _, n := range op {
			sum += n
		}
	}
	for _, op := range s.extended {
		for _, n := range op {
			sum += n
		}
	}
	return sum
}

// Answered is how often op was answered with status. Operations that are not known here are counted together, and so
// are statuses that are not in Statuses.
func (s *Stats) Answered(op wire.Op, status wire.Status) uint64 {
	if i := op.Index(); i < len(s.Answers) {
		return s.Answers[i][statusIndex(status)]
	}
	return s.extended[extendedIndex(op)][statusIndex(status)]
}

func statusIndex(s wire.Status) int {
	switch {
	case s <= wire.Disconnected:
		return int(s)
	case s >= wire.Corrupt && s <= wire.OtherVersion:
		return int(s-wire.Corrupt) + 3
	}
	return len(statuses)
}

// answers are what Stats.Answers is read from, and behind that the same for the operations that came later.
type responseCounters [wire.ClientOps + extendedOps][len(statuses) + 1]atomic.Uint64

// Stats reads the server's figures; any goroutine may.
func (s *Server) Stats() Stats {
	stats := Stats{Stats: s.Server.Stats()}
	for op := range s.responseCounts {
		to := &stats.extended[max(0, op-len(stats.Answers))]
		if op < len(stats.Answers) {
			to = &stats.Answers[op]
		}
		for i := range s.responseCounts[op] {
			to[i] = s.responseCounts[op][i].Load()
		}
	}
	return stats
}

// count takes note of an answer.
func (s *Server) count(op wire.Op, status wire.Status, arrival time.Time) {
	i := op.Index()
	if i == wire.ClientOps {
		i += extendedIndex(op)
	}
	s.responseCounts[i][statusIndex(status)].Add(1)
	if s.cfg.Observe != nil {
		s.cfg.Observe(op, status, time.Since(arrival))
	}
	if p := s.progress.Load(); p != nil {
		p.step()
	}
}
