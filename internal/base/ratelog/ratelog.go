// Package ratelog limits how many log lines clients and peers can cause.
package ratelog

import (
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// maxLimiters is for how many messages a Logger has a limit of their own, and for how many callers. Messages are
// constants, so there are far fewer; those beyond share one limit.
const maxLimiters = 64

// callerInterval is how long the same is not said again of one caller.
const callerInterval = 10 * time.Minute

// A Logger logs a burst of lines with the same message, then one a second: whoever causes many lines of one kind does
// not keep others out of the log. Each line says how many lines were left out before it. Any number of goroutines may
// use it.
type Logger struct {
	log        *slog.Logger
	suppressed atomic.Uint64

	mu       sync.Mutex
	messages limiters
	callers  limiters // by caller and message
}

// New makes a Logger that writes to log.
func New(log *slog.Logger) *Logger {
	return &Logger{log: log, messages: make(limiters), callers: make(limiters)}
}

type limiters map[string]*rate.Limiter

// of is the limit of a key: a burst of lines, then one in each pause.
func (l limiters) get(key string, interval time.Duration, burst int) *rate.Limiter {
	if l[key] == nil && len(l) >= maxLimiters {
		maps.DeleteFunc(l, func(_ string, old *rate.Limiter) bool { return old.Tokens() >= float64(old.Burst()) })
	}
	if l[key] == nil && len(l) >= maxLimiters {
		key, interval, burst = "", time.Second, 1
	}
	if l[key] == nil {
		l[key] = rate.NewLimiter(rate.Every(interval), burst)
	}
	return l[key]
}

// Warn logs a warning, or counts it as left out.
func (l *Logger) Warn(msg string, args ...any) {
	l.mu.Lock()
	limit := l.messages.get(msg, time.Second, 10)
	l.mu.Unlock()
	l.warn(limit, msg, args)
}

// WarnOf is Warn about a caller who tries again and again, such as a node that is refused: the same is said of each
// caller once, and again after ten minutes.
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

// Close logs how many lines were left out since the last line, if any. The message is msg.
func (l *Logger) Close(msg string) {
	if n := l.suppressed.Swap(0); n > 0 {
		l.log.Warn(msg, "suppressed", n)
	}
}
