package daemon

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"log/syslog"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

// An output is the destination of a daemon's log messages: standard error, a file or syslog.
type output interface {
	logger() *slog.Logger
	reopen() error         // reopens the log file, if the output is a file
	captureCrashes() error // sends Go runtime crash reports to this output, if possible
	Close() error
}

// openLog opens the log output: the -log-file if set, otherwise syslog with -daemon, otherwise stderr.
func (o *Options) openLog(program string, stderr io.Writer, owner *account) (output, error) {
	switch {
	case o.logFile != "":
		return openLogFile(o.logFile, o.logging, owner)
	case !o.detach:
		return newStream(stderr, o.logging), nil
	}
	w, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_INFO, program)
	if err != nil {
		fmt.Fprintf(stderr, "%s: cannot connect to syslog, so log messages will be discarded; use -log-file PATH to "+
			"keep them\n", program)
		return stream{slog.New(slog.DiscardHandler), newBacklog(nil)}, nil
	}
	return newSyslogStream(w, o.logging), nil
}

// newBacklog returns a backlog that reports dropped lines to log. log must not write through the same backlog.
func newBacklog(log *slog.Logger) *backlog {
	return &backlog{reportDropped: func(lines uint64) {
		log.Warn("log lines were dropped because the log output was blocked or full", "lines", lines)
	}}
}

// A stream is a log output that stays open until the process exits: standard error, or the connection to syslog.
type stream struct {
	log     *slog.Logger
	backlog *backlog
}

// newStream returns a stream that writes to w. If w is systemd's journal, each line has the priority of its level.
func newStream(w io.Writer, logging *config.Logging) stream {
	var h levelHandlers
	q := newBacklog(logging.Logger(withPriority(w, syslog.LOG_WARNING)))
	for i, priority := range []syslog.Priority{syslog.LOG_DEBUG, syslog.LOG_INFO, syslog.LOG_WARNING, syslog.LOG_ERR} {
		h[i] = logging.Logger(q.to(withPriority(w, priority))).Handler()
	}
	return stream{slog.New(h), q}
}

func (s stream) logger() *slog.Logger  { return s.log }
func (s stream) reopen() error         { return nil }
func (s stream) captureCrashes() error { return nil }
func (s stream) Close() error          { s.backlog.flush(); return nil }

// A logFile is a log output that writes to a file. SIGHUP reopens the file, to support log rotation.
type logFile struct {
	path string
	// owner is the account named by -user, or nil if the process does not switch user. That account must be able to
	// reopen the log file.
	owner   *account
	logging *config.Logging
	backlog *backlog

	mu sync.Mutex
	f  *os.File
}

func openLogFile(path string, logging *config.Logging, owner *account) (*logFile, error) {
	l := &logFile{path: path, owner: owner, logging: logging}
	l.backlog = newBacklog(logging.Logger(l))
	if err := l.reopen(); err != nil {
		return nil, fmt.Errorf("-log-file: %w", err)
	}
	if err := l.chownToOwner(); err != nil {
		l.f.Close()
		return nil, fmt.Errorf("-log-file: %w", err)
	}
	return l, nil
}

// chownToOwner changes the owner of a new or empty log file to the -user account, so that the process can reopen the
// file after dropping privileges.
func (l *logFile) chownToOwner() error {
	if l.owner == nil || os.Geteuid() != 0 {
		return nil
	}
	info, err := l.f.Stat()
	if err != nil || info.Size() > 0 || !info.Mode().IsRegular() {
		return err
	}
	return l.f.Chown(l.owner.uid, l.owner.gid)
}

func (l *logFile) reopen() error {
	// While still running as root, do not follow a symbolic link that the unprivileged user could have planted.
	f, err := openToAppend(l.path, 0o640, l.owner == nil || os.Geteuid() != 0)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.f != nil {
		l.f.Close()
	}
	l.f = f
	return nil
}

func (l *logFile) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.f.Write(b)
}

func (l *logFile) logger() *slog.Logger { return l.logging.Logger(l.backlog.to(l)) }

// Close waits up to flushTimeout for queued lines, and closes the file. If a write is still blocked, Close returns
// anyway so that the process can exit, and the queued lines are lost.
func (l *logFile) Close() error {
	l.backlog.flush()
	if !l.mu.TryLock() {
		return nil
	}
	defer l.mu.Unlock()
	return l.f.Close()
}

// captureCrashes makes the Go runtime write crash reports to the log file.
func (l *logFile) captureCrashes() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return debug.SetCrashOutput(l.f, debug.CrashOptions{})
}

// levelHandlers is a slog.Handler that dispatches each record by level to one of four handlers: debug, info, warning
// and error.
type levelHandlers [4]slog.Handler

// A syslogger is the subset of *syslog.Writer that logging needs.
type syslogger interface {
	Debug(string) error
	Info(string) error
	Warning(string) error
	Err(string) error
}

// newSyslogStream returns a stream that writes each message to w with the matching syslog severity. It omits the
// timestamp, which syslog adds.
func newSyslogStream(w syslogger, logging *config.Logging) stream {
	var h levelHandlers
	q := newBacklog(logging.Logger(syslogFunc(w.Warning)))
	for i, say := range []syslogFunc{w.Debug, w.Info, w.Warning, w.Err} {
		h[i] = logging.Logger(q.to(say)).Handler()
	}
	return stream{slog.New(untimed{h}), q}
}

// An untimed is a slog.Handler that omits the timestamp of each record.
type untimed struct{ slog.Handler }

func (u untimed) Handle(ctx context.Context, r slog.Record) error {
	r.Time = time.Time{}
	return u.Handler.Handle(ctx, r)
}

func (u untimed) WithAttrs(attrs []slog.Attr) slog.Handler {
	return untimed{u.Handler.WithAttrs(attrs)}
}
func (u untimed) WithGroup(name string) slog.Handler { return untimed{u.Handler.WithGroup(name)} }

type syslogFunc func(string) error

func (say syslogFunc) Write(b []byte) (int, error) {
	if err := say(string(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (h levelHandlers) Enabled(ctx context.Context, level slog.Level) bool {
	return h[0].Enabled(ctx, level)
}

func (h levelHandlers) Handle(ctx context.Context, r slog.Record) error {
	i := 0
	for _, least := range []slog.Level{slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if r.Level >= least {
			i++
		}
	}
	return h[i].Handle(ctx, r)
}

func (h levelHandlers) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range h {
		h[i] = h[i].WithAttrs(attrs)
	}
	return h
}

func (h levelHandlers) WithGroup(name string) slog.Handler {
	for i := range h {
		h[i] = h[i].WithGroup(name)
	}
	return h
}
