package memcache

import (
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Stats are a server's figures since it was made. They are read one by one: a request that is being counted may be in
// some and not yet in others.
type Stats struct {
	serve.Stats // of connections and bytes

	outcomes [commands]keyspace.OutcomeCounts
}

// Answered is how often a command ended with a status. A get of several keys counts for each.
func (s *Stats) Answered(c Command, status wire.Status) uint64 {
	return s.outcomes[c].Of(status)
}

// Each calls f for each command and status that there can be, with how often there was.
func (s *Stats) Each(f func(c Command, status wire.Status, n uint64)) {
	for c := range s.outcomes {
		for i, n := range s.outcomes[c] {
			f(Command(c), keyspace.Outcomes[i], n)
		}
	}
}

// answers are what Stats.answers is read from.
type commandCounters struct {
	n        [commands]keyspace.OutcomeCounter
	baseline atomic.Pointer[Stats] // the figures when a client last set them to 0
}

// count takes note of what came of a command.
func (s *Server) count(c Command, err error, arrival time.Time) {
	status := wire.OK
	switch err {
	case nil:
	case errNumber, errResultTooLarge:
		status = wire.DataRange
	case store.ErrFull:
		status = wire.Disconnected
	default:
		status, _ = err.(wire.Status)
	}
	s.counters.n[c].Add(status)
	if s.cfg.Observe != nil {
		s.cfg.Observe(c, status, time.Since(arrival))
	}
}

// Stats reads the server's figures; any goroutine may.
func (s *Server) Stats() Stats {
	stats := Stats{Stats: s.Server.Stats()}
	for c := range s.counters.n {
		stats.outcomes[c] = s.counters.n[c].Load()
	}
	return stats
}

// resetStats sets what stats counts to 0. Stats goes on.
func (s *Server) resetStats() {
	now := s.Stats()
	s.counters.baseline.Store(&now)
}

// stats carries out stats, with the name of a group or none, and stats reset.
func (s *session) stats(args [][]byte) {
	group := ""
	if len(args) > 0 {
		group = string(args[0])
	}
	if group == "reset" {
		s.server.resetStats()
		s.conn.Answer(staticReply("RESET\r\n"))
		return
	}
	var all []byte
	if !s.server.statsGroup(group, func(name, value string) {
		all = append(append(append(append(append(all, "STAT "...), name...), ' '), value...), "\r\n"...)
	}) {
		s.conn.Answer(unknown)
		return
	}
	s.conn.Answer(staticReply(append(all, endOfValues...)))
}

// group calls f with the name and the value of each figure of a group; it is false when there is no such group.
// Programs that watch memcached give up when one of these groups is refused.
func (s *Server) statsGroup(name string, f func(name, value string)) bool {
	switch name {
	case "":
		s.generalStats(f)
	case "settings":
		s.settings(f)
	case "items": // by slab class, of which there are none
	case "slabs":
		f("active_slabs", "0")
		f("total_malloced", "0")
	default:
		return false
	}
	return true
}

// settings calls f with memcached's name and the value of each setting that there is.
func (s *Server) settings(f func(name, value string)) {
	if c, ok := s.cfg.Store.(store.Counter); ok {
		_, limit := c.Size()
		f("maxbytes", strconv.FormatUint(limit, 10))
	}
	f("maxconns", strconv.Itoa(s.Server.Stats().MaxConns))
	f("item_size_max", strconv.Itoa(s.cfg.MaxValue))
	f("cas_enabled", "yes")
	f("flush_enabled", map[bool]string{true: "yes", false: "no"}[s.cfg.AllowFlush])
	f("binding_protocol", "auto-negotiate")
}

// figures calls f with memcached's name and the value of each figure that there is.
func (s *Server) generalStats(f func(name, value string)) {
	now, before := s.Stats(), s.counters.baseline.Load()
	if before == nil {
		before = new(Stats)
	}
	number := func(name string, n uint64) { f(name, strconv.FormatUint(n, 10)) }
	count := func(status wire.Status, of ...Command) (n uint64) {
		for _, c := range of {
			n += now.Answered(c, status) - before.Answered(c, status)
		}
		return n
	}
	all := func(of ...Command) (n uint64) {
		for _, status := range keyspace.Outcomes {
			n += count(status, of...)
		}
		return n
	}

	number("pid", uint64(os.Getpid()))
	number("uptime", uint64(time.Since(s.started)/time.Second))
	number("time", uint64(time.Now().Unix()))
	f("version", version)
	number("pointer_size", strconv.IntSize)
	number("max_connections", uint64(now.MaxConns))
	number("curr_connections", uint64(now.Connections))
	number("total_connections", now.Accepted-before.Accepted)
	number("rejected_connections", now.Refused-before.Refused)
	number("cmd_get", all(Get, GetAndTouch))
	number("cmd_set", all(Set, Add, Replace, CompareAndSet, Append, Prepend))
	number("cmd_flush", all(Flush))
	number("cmd_touch", all(Touch, GetAndTouch))
	number("get_hits", count(wire.OK, Get, GetAndTouch))
	number("get_misses", count(wire.NotOK, Get, GetAndTouch))
	for _, c := range []Command{Delete, Increment, Decrement} {
		number(c.String()+"_misses", count(wire.NotOK, c))
		number(c.String()+"_hits", count(wire.OK, c))
	}
	number("cas_misses", count(wire.NotOK, CompareAndSet))
	number("cas_hits", count(wire.OK, CompareAndSet))
	number("cas_badval", count(wire.OtherVersion, CompareAndSet))
	number("touch_hits", count(wire.OK, Touch, GetAndTouch))
	number("touch_misses", count(wire.NotOK, Touch, GetAndTouch))
	number("bytes_read", now.BytesIn-before.BytesIn)
	number("bytes_written", now.BytesOut-before.BytesOut)
	if c, ok := s.cfg.Store.(store.Counter); ok {
		bytes, limit := c.Size()
		number("curr_items", uint64(c.Len()))
		number("bytes", bytes)
		number("limit_maxbytes", limit)
		number("evictions", c.EvictedRecords())
	}
	number("total_items", count(wire.OK, Set, Add, Replace, CompareAndSet, Append, Prepend))
}
