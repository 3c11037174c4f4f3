package config

import (
	"io"
	"log/slog"
)

// Logging holds the log format and log level settings.
type Logging struct {
	format string
	level  string
}

// Logging adds -log-format and -log-level.
func (s *Set) Logging() *Logging {
	l := &Logging{format: "text", level: "info"}
	s.Choice(&l.format, []string{"text", "json"}, "log-format", "log format")
	s.Choice(&l.level, []string{"debug", "info", "warn", "error"}, "log-level", "minimum level of log messages")
	return l
}

// Logger returns a logger that writes to w with the format and level selected by -log-format and -log-level.
func (l *Logging) Logger(w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(l.level)) // cannot fail: the flag accepts only valid levels
	opts := &slog.HandlerOptions{Level: level}
	if l.format == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
