package raftnode

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Logger returns an hclog.Logger that forwards hashicorp/raft's log messages to log.
func Logger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Debug, Output: io.Discard})
	l.RegisterSink(&sink{log: log.With("from", "raft"), logged: make(map[string]*repeats)})
	return l
}

// reservedKeys maps the attribute keys that every log message already has to the names used for Raft's arguments with
// those keys. Most JSON parsers keep only the last of two duplicate keys.
var reservedKeys = map[string]string{
	"from": "raft-from", slog.TimeKey: "raft-time", slog.LevelKey: "raft-level", slog.MessageKey: "raft-msg",
}

// These constants rate-limit Raft's log messages, because Raft reports an unreachable node many times per second.
const (
	repeatPeriod = 10 * time.Second
	repeatLimit  = 3 // repeatLimit is how often the same message is logged per repeatPeriod.
)

type sink struct {
	log *slog.Logger

	mu sync.Mutex
	// logged counts the repetitions of each message. It is bounded, because Raft has a fixed set of messages.
	logged map[string]*repeats
}

type repeats struct {
	since time.Time
	count int
}

// mute reports whether msg has exceeded its rate limit and must be suppressed. It also returns how many times msg was
// suppressed in the previous rate-limit period.
func (s *sink) mute(msg string) (mute bool, before int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.logged[msg]
	if r == nil {
		r = &repeats{}
		s.logged[msg] = r
	}
	if time.Since(r.since) > repeatPeriod {
		before = max(0, r.count-repeatLimit)
		*r = repeats{since: time.Now()}
	}
	r.count++
	return r.count > repeatLimit, before
}

// routineMessages lowers the log level of Raft messages about events that are normal in any cluster: closed
// connections, leaders stepping down, failed pre-votes, and lagging followers.
var routineMessages = map[string]slog.Level{
	"failed to decode incoming command":         slog.LevelDebug,
	"failed to flush response":                  slog.LevelDebug,
	"failed to pipeline appendEntries":          slog.LevelDebug,
	"peer has newer term, stopping replication": slog.LevelInfo,
	"failed to heartbeat to":                    slog.LevelWarn,
	"failed to appendEntries to":                slog.LevelWarn,
	"failed to make requestVote RPC":            slog.LevelWarn,

	"failed to get previous log":                                 slog.LevelDebug,
	"appendEntries rejected, sending older logs":                 slog.LevelDebug,
	"pre-vote campaign failed, waiting for election timeout":     slog.LevelDebug,
	"no known peers, aborting election":                          slog.LevelDebug,
	"rejecting pre-vote request since we have a leader":          slog.LevelDebug,
	"rejecting pre-vote request since our last term is greater":  slog.LevelDebug,
	"rejecting pre-vote request since our last index is greater": slog.LevelDebug,
}

// Accept implements hclog.SinkAdapter by forwarding one message to the slog logger.
func (s *sink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	ctx := context.Background()
	l, ok := routineMessages[msg]
	if !ok {
		l = slogLevel(level)
	}
	if !s.log.Enabled(ctx, l) {
		return
	}
	if mute, before := s.mute(msg); mute {
		return
	} else if before > 0 {
		args = append(args, "left out before", before)
	}
	args = slices.Clone(args) // other sinks may share the slice
	for i := 0; i < len(args); i += 2 {
		if key, ok := args[i].(string); ok && reservedKeys[key] != "" {
			args[i] = reservedKeys[key]
		}
	}
	for i, a := range args {
		args[i] = formatArg(a)
	}
	s.log.Log(ctx, l, msg, args...)
}

// formatArg converts a Raft log argument to readable text where needed. A JSON log handler would otherwise print the
// struct's exported fields, or nothing.
func formatArg(arg any) any {
	switch a := arg.(type) {
	case hclog.Format:
		if len(a) > 0 {
			if format, ok := a[0].(string); ok {
				return fmt.Sprintf(format, a[1:]...)
			}
		}
	case raft.Server:
		return string(a.ID)
	case fmt.Stringer:
		return a.String()
	}
	return arg
}

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelError
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Info:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}
