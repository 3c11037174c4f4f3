package resp

import (
	"bytes"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
)

// Stats are a server's figures since it was made. They are read one by one: a request that is being counted may be in
// some and not yet in others.
type Stats struct {
	serve.Stats // of connections and bytes

	commands map[string]commandStats
	errors   map[string]uint64 // that clients have heard, by their first words
}

type commandStats struct {
	keyspace.OutcomeCounts
	refused uint64        // times that it was not carried out
	took    time.Duration // in all, from the arrivals to the answers, but for the time that they waited
}

// Answered is how often a command for the store, named in lower case, ended with a status.
func (s *Stats) Answered(command string, status wire.Status) uint64 {
	c := s.commands[command]
	return c.Of(status)
}

// Each calls f for each command for the store that there was and each status, with how often there was that.
func (s *Stats) Each(f func(command string, status wire.Status, n uint64)) {
	for name, c := range s.commands {
		if c.OutcomeCounts == (keyspace.OutcomeCounts{}) {
			continue
		}
		for i, n := range c.OutcomeCounts {
			f(name, keyspace.Outcomes[i], n)
		}
	}
}

// since is what has been counted since then.
func (s *Stats) since(before *Stats) Stats {
	now := *s
	now.Accepted -= before.Accepted
	now.Refused -= before.Refused
	now.BytesIn -= before.BytesIn
	now.BytesOut -= before.BytesOut
	now.commands, now.errors = maps.Clone(s.commands), maps.Clone(s.errors)
	for name, was := range before.commands {
		c := now.commands[name]
		for i := range was.OutcomeCounts {
			c.OutcomeCounts[i] -= was.OutcomeCounts[i]
		}
		c.refused -= was.refused
		c.took -= was.took
		now.commands[name] = c
	}
	for code, n := range before.errors {
		now.errors[code] -= n
	}
	return now
}

// A counter counts what came of a command.
type commandCounter struct {
	keyspace.OutcomeCounter
	refused atomic.Uint64
	took    atomic.Int64
}

// errorCounter counts what clients hear as errors, by the first words. A script may make such words.
type errorCounter struct {
	mu     sync.Mutex
	byCode map[string]uint64
}

// maxCodes bounds how many first words are counted.
const maxCodes = 128

func (e *errorCounter) add(code string) {
	if code == "" {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byCode == nil {
		e.byCode = make(map[string]uint64)
	}
	if _, known := e.byCode[code]; known || len(e.byCode) < maxCodes {
		e.byCode[code]++
	}
}

// codeOf is the first word of an answer that is an error, empty for any other.
func codeOf(answer []byte) string {
	const maxLen = 32
	if len(answer) == 0 || answer[0] != '-' {
		return ""
	}
	code, _, found := bytes.Cut(answer[1:min(len(answer), maxLen)], []byte(" "))
	if !found {
		return "ERR"
	}
	return string(code)
}

// An ending is what came of a command of a transaction or script.
type nestedResult struct {
	*command
	outcome wire.Status
	code    string // of the error that was the answer
	refused bool   // it was not carried out
}

// note keeps an ending, which is counted when the transaction or script is answered.
func (c *call) noteResult(e nestedResult, answer []byte) {
	if c.results == nil {
		c.results = make(map[nestedResult]int)
	}
	e.code = codeOf(answer)
	c.results[e]++
}

// count takes note of what came of a command, and of those within it, which share its time. A script that ends with the
// error of one of these is no other error.
func (s *Server) count(c *call, outcome wire.Status, answer []byte) {
	code, took, within := codeOf(answer), time.Since(c.arrival)-c.blockedFor, 0
	for e, n := range c.results {
		if !e.refused {
			within += n
		}
	}
	share := took / time.Duration(max(within, 1))
	for e, n := range c.results {
		for range n {
			if s.errors.add(e.code); e.refused {
				e.stats.refused.Add(1)
			} else {
				s.countOne(e.command, e.outcome, share)
			}
		}
		if e.code == code {
			code = ""
		}
	}
	s.errors.add(code)
	if outcome == wire.OK && len(answer) > 0 && answer[0] == '-' {
		outcome = wire.DataRange
	}
	s.countOne(c.command, outcome, took)
}

func (s *Server) countOne(c *command, outcome wire.Status, took time.Duration) {
	c.stats.Add(outcome)
	c.stats.took.Add(int64(took))
	if s.cfg.Observe != nil {
		s.cfg.Observe(c.name, outcome, took)
	}
}

// Stats reads the server's figures; any goroutine may.
func (s *Server) Stats() Stats {
	stats := Stats{Stats: s.Server.Stats(), commands: make(map[string]commandStats)}
	add := func(c *command) {
		now := commandStats{c.stats.Load(), c.stats.refused.Load(), time.Duration(c.stats.took.Load())}
		if now != (commandStats{}) {
			stats.commands[c.name] = now
		}
	}
	for _, c := range s.table {
		add(c)
		for _, p := range c.subcommands {
			add(p)
		}
	}
	s.errors.mu.Lock()
	defer s.errors.mu.Unlock()
	stats.errors = maps.Clone(s.errors.byCode)
	return stats
}
