package serve

import "sync/atomic"

// Stats holds a server's statistics. It converts to the public server.ConnStats, which describes the fields.
type Stats struct {
	Connections int64
	MaxConns    int
	Accepted    uint64
	Refused     uint64
	Broken      uint64
	Stalled     uint64
	Idled       uint64
	InFlight    int64
	Overloaded  uint64
	BytesIn     uint64
	BytesOut    uint64
	Untaken     int64
	Held        int64
}

// counters holds the live values from which Server.Stats takes its snapshot.
type counters struct {
	accepted, refused, broken, stalled, idled, overloaded, bytesIn, bytesOut atomic.Uint64

	connections, inFlight, untaken, held atomic.Int64

	unfinished atomic.Int64 // total bytes of the read buffers that have grown beyond their initial size
}

// Stats returns the server's current statistics. It is safe for concurrent use.
func (s *Server) Stats() Stats {
	c := &s.counters
	return Stats{
		Connections: c.connections.Load(),
		MaxConns:    s.cfg.MaxConns,
		Accepted:    c.accepted.Load(),
		Refused:     c.refused.Load(),
		Broken:      c.broken.Load(),
		Stalled:     c.stalled.Load(),
		Idled:       c.idled.Load(),
		InFlight:    c.inFlight.Load(),
		Overloaded:  c.overloaded.Load(),
		BytesIn:     c.bytesIn.Load(),
		BytesOut:    c.bytesOut.Load(),
		Untaken:     c.untaken.Load(),
		Held:        c.held.Load(),
	}
}

// ObserveOnlyRequests makes s report a transaction or script to its observer only as a whole. The commands inside would
// each get a share of the latency, which is less than any client has waited, and would distort the percentiles.
//
// Call it before s starts serving.
func (s *Server) ObserveOnlyRequests() { s.observesOnlyRequests = true }

// ObservesOnlyRequests reports whether [Server.ObserveOnlyRequests] has been called for s.
func (s *Server) ObservesOnlyRequests() bool { return s.observesOnlyRequests }
