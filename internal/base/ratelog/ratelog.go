// Package ratelog rate-limits the log messages that clients and peers can trigger.
package ratelog

import (
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// maxLimiters limits how many distinct messages have their own rate limiter in a Logger. All further messages share one
// limiter. The same limit applies separately to the per-client limiters of Logger.WarnOf.
const maxLimiters = 64

// callerInterval is the minimum time between two identical warnings about the same client or peer.
const callerInterval = 10 * time.Minute

// A Logger rate-limits warnings. Each distinct message may be logged 10 times in a burst and then once per second, so a
// flood of one message does not hide other messages. Each logged line reports how many lines were suppressed before it.
// A Logger is safe for concurrent use.
type Logger struct {
	log        *slog.Logger
	suppressed atomic.Uint64

	mu       sync.Mutex
	messages limiters
	callers  limiters // callers holds one rate limiter per combination of client and message, for WarnOf.
}

// New returns a Logger that writes to log.
func New(log *slog.Logger) *Logger {
	return &Logger{log: log, messages: make(limiters), callers: make(limiters)}
}

type limiters map[string]*rate.Limiter

// get returns the rate limiter for key. A new limiter allows burst lines at once, and then one line per interval. If
// the map is full even after idle limiters are removed, get returns a shared overflow limiter.
func (l limiters) get(key string, interval time.Duration, burst int) *rate.Limiter {
	if l[key] == nil && len(l) >= maxLimiters {
		maps.DeleteFunc(l, func(_ string, old *rate.Limiter) bool { return old.Tokens() >= float64(old.Burst()) })
	}
	if l[key] == nil && len(l) >= maxLimiters {
		key = ""
		interval = time.Second
		burst = 1
	}
	if l[key] == nil {
		l[key] = rate.NewLimiter(rate.Every(interval), burst)
	}
	return l[key]
}

// Warn logs a warning. If msg has exceeded its rate limit, Warn only counts the warning as suppressed.
func (l *Logger) Warn(msg string, args ...any) {
	l.mu.Lock()
	limit := l.messages.get(msg, time.Second, 10)
	l.mu.Unlock()
	l.warn(limit, msg, args)
}

// WarnOf logs a warning about a client or peer that keeps retrying, such as a rejected node. The parameter caller names
// that client or peer. The same msg about the same caller is logged at most once per ten minutes.
func (l *Logger) WarnOf(caller, msg string, args ...any) {
	l.mu.Lock()
	limit := l.callers.get(caller+": "+msg, callerInterval, 1)
	l.mu.Unlock()
	l.warn(limit, msg, args)
}

func (l *Logger) warn(limit *rate.Limiter, msg string, args []any) {
	if !limit.Allow() {
		l.suppressed.Add(1)
		return
	}
	if n := l.suppressed.Swap(0); n > 0 {
		args = append(args, "suppressed", n)
	}
	l.log.Warn(msg, args...)
}

// Close logs msg with the number of warnings suppressed since the last logged line. It logs nothing if none were
// suppressed.
func (l *Logger) Close(msg string) {
	if n := l.suppressed.Swap(0); n > 0 {
		l.log.Warn(msg, "suppressed", n)
	}
}
