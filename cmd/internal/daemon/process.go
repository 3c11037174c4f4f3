package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"log/syslog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/wire"
)

// duplicateSignalWindow is the period after a stop signal during which further stop signals are ignored as duplicates.
// It is too short for a person to press Ctrl-C twice.
const duplicateSignalWindow = 100 * time.Millisecond

// Main is the entry point of a daemon. It calls run with a context that is canceled on SIGINT or SIGTERM, prints any
// error to standard error, and returns the exit status.
//
// A second signal kills the process immediately. A signal within duplicateSignalWindow of the first is ignored, because
// timeout(1) signals both the process and its process group.
func Main(program string, run func(ctx context.Context, args []string, stdout, stderr io.Writer) error) int {
	if isRemover() {
		return runRemover()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, func() { time.AfterFunc(duplicateSignalWindow, stop) })
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if status, ok := errors.AsType[exitStatus](err); ok {
		return int(status)
	}
	return reportExit(program, err, os.Stderr)
}

// reportExit prints err to stderr, and returns the exit status. It prints through a queue with a timeout, so that a
// blocked stderr cannot prevent the exit.
func reportExit(program string, err error, stderr io.Writer) int {
	var q backlog
	defer q.flush()
	return config.Exit(program, err, q.to(withPriority(stderr, syslog.LOG_ERR)))
}

// A Process represents the running daemon. A single goroutine must call its methods in this order: Listen,
// DropPrivileges, Await, Ready, Stopping.
type Process struct {
	Log *slog.Logger
	// Hosts resolves the host names of listeners, and remembers their addresses for when DNS is down. If Hosts is nil,
	// a listener with a host name cannot open without DNS.
	Hosts *hostcache.Cache

	options      *Options
	account      *account // the user to switch to, or nil
	access       access   // ownership and permissions of the client sockets
	output       output   // the log destination
	separateLog  bool     // separateLog is true if the log goes to a file or syslog instead of standard error.
	parent       *os.File // the pipe on which the parent process waits; nil unless detached
	detached     bool
	pid          *pidFile
	sockets      []string // paths of the Unix sockets that this process created
	clientSocket string   // path of any one Unix socket that clients connect to
	remover      *remover
	watchdog     *watchdog
	announced    bool                          // whether announceStart has run
	alive        atomic.Pointer[healthz.Check] // the watchdog's liveness check; nil until Ready
	stopping     bool
	reload       atomic.Pointer[func()] // the SIGHUP callback set by OnHangup
	ready        chan struct{}          // closed by Ready

	// Memory is the process's memory limit in bytes, or 0 if there is no limit.
	Memory int64
}

// OnHangup registers f to be called on SIGHUP, which then no longer stops the process. If SIGHUP arrives before Ready,
// the call to f is delayed until Ready.
func (p *Process) OnHangup(f func()) { p.reload.Store(&f) }

// Run runs service as a daemon. It detaches if -daemon is set, opens the log, writes the PID file, and calls service
// with a context that a stop signal cancels. With -daemon, only the background child calls service. Run returns the
// error from service, or an error that names the flag that could not be applied.
//
// Signals are handled as follows:
//
//	SIGTERM, SIGINT    stop (handled by Main)
//	SIGUSR1, SIGUSR2   stop if -killable is set; otherwise ignored
//	SIGHUP             reopen the log file and reload certificates; a foreground process that has
//	                   neither stops, unless it runs under nohup or systemd
//	SIGPIPE            ignored
func (o *Options) Run(ctx context.Context, program string, stderr io.Writer,
	service func(context.Context, *Process) error) (err error) {
	p := &Process{options: o, ready: make(chan struct{})}
	if p.account, err = o.resolveUser(); err != nil {
		return err
	}
	if p.access, err = o.clientAccess(); err != nil {
		return err
	}
	if p.parent, err = parentPipe(); err != nil {
		return err
	}
	p.detached = p.parent != nil
	if o.detach && !p.detached {
		return startDetached(ctx)
	}
	if p.output, err = o.openLog(program, stderr, p.account); err != nil {
		return err
	}
	defer p.output.Close()
	p.Log, p.separateLog = p.output.logger(), p.detached || o.logFile != ""
	if o.pidFile != "" {
		if p.pid, err = takePIDFile(o.pidFile); err != nil {
			return err
		}
	}
	for _, name := range o.set.UnknownVariables() {
		p.Log.Warn("ignoring environment variable that matches no setting",
			"variable", name)
	}
	p.Memory = o.limitMemory()
	ctx, done := o.signals(ctx, p)
	defer done()
	err = service(ctx, p)
	p.finish(err)
	return err
}

// Detached reports whether this process runs in the background. If so, its standard output is discarded after Ready.
func (p *Process) Detached() bool { return p.detached }

// Listen opens a listener for clients. A Unix socket gets the owner, group and permissions set by -sockowner,
// -sockgroup and -sockperms.
func (p *Process) Listen(ctx context.Context, at wire.Address) (net.Listener, error) {
	l, err := p.listen(ctx, at, p.access)
	if err == nil && at.Path() != "" {
		p.clientSocket = at.Path()
	}
	return l, err
}

// ListenPrivate opens a listener on at. If at is a Unix socket, only root and the daemon's user can connect to it.
func (p *Process) ListenPrivate(ctx context.Context, at wire.Address) (net.Listener, error) {
	own := fs.FileMode(0o600)
	a := access{uid: -1, gid: -1, perms: &own}
	if p.account != nil && os.Geteuid() == 0 {
		a.uid, a.gid = p.account.uid, p.account.gid
	}
	return p.listen(ctx, at, a)
}

func (p *Process) listen(ctx context.Context, at wire.Address, a access) (net.Listener, error) {
	if err := checkInherited(at); err != nil {
		return nil, err
	}
	at, err := p.resolve(ctx, at)
	if err != nil {
		return nil, err
	}
	l, err := a.listen(ctx, at)
	if err == nil && at.Path() != "" {
		p.sockets = append(p.sockets, at.Path())
	}
	return l, err
}

// resolve replaces a host name in at with the IP address on which to listen, if p.Hosts is set.
func (p *Process) resolve(ctx context.Context, at wire.Address) (wire.Address, error) {
	if p.Hosts == nil || !hostcache.IsName(at.Host()) {
		return at, nil
	}
	ip, err := p.Hosts.ListenIP(ctx, at.Host(), at.Family())
	if err != nil {
		return at, err
	}
	return at.At(ip), nil
}

// OwnDirectory creates a directory with mode 0700, owned by the user that the process runs as after DropPrivileges. It
// leaves an existing directory unchanged.
func (p *Process) OwnDirectory(path string) error {
	if p.account == nil || os.Geteuid() != 0 {
		return os.MkdirAll(path, 0o700)
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(filepath.Clean(path)), 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	return os.Lchown(path, p.account.uid, p.account.gid)
}

// DropPrivileges switches to the user named by -user. That user may lack permission to delete the sockets or the PID
// file at shutdown. In that case, DropPrivileges first starts a small helper process that stays root to delete them.
func (p *Process) DropPrivileges() error {
	if p.account == nil || os.Geteuid() != 0 {
		return nil
	}
	if paths := p.rootOnlyPaths(); len(paths) > 0 {
		r, err := startRemover(paths)
		if err != nil {
			return fmt.Errorf("-user: cannot start the helper process that removes %s at shutdown: %w", paths[0], err)
		}
		p.remover = r
	}
	if err := p.account.become(); err != nil {
		return err
	}
	p.Log.Info("dropped privileges and switched to the -user account",
		"user", p.account.name, "uid", p.account.uid, "gid", p.account.gid, "groups", p.account.groups)
	return nil
}

// rootOnlyPaths returns the sockets and PID file that the process could not delete after dropping privileges.
func (p *Process) rootOnlyPaths() []string {
	if p.account.uid == 0 {
		return nil
	}
	paths := p.sockets
	if p.pid != nil {
		paths = append(paths[:len(paths):len(paths)], p.pid.path)
	}
	var left []string
	for _, path := range paths {
		dir, err := os.Stat(filepath.Dir(path))
		if err != nil || !owns(p.account.uid, dir) {
			left = append(left, path)
		}
	}
	return left
}

// owns reports whether user uid owns the directory dir and has permission to delete files in it.
func owns(uid int, dir fs.FileInfo) bool {
	st, ok := dir.Sys().(*syscall.Stat_t)
	return ok && int(st.Uid) == uid && dir.Mode().Perm()&0o300 == 0o300
}

// Stopping notifies systemd that the service is stopping. It also asks the root helper process to delete the Unix
// sockets that the daemon's user cannot delete. Call it before closing the listeners, because afterwards another
// process could reuse a socket's path.
func (p *Process) Stopping() {
	if p.stopping {
		return
	}
	p.stopping = true
	p.notify("STOPPING=1")
	for _, path := range p.sockets {
		p.remover.remove(path)
	}
}

// finish logs that the service has stopped, stops the watchdog, and removes the PID file and the helper process.
func (p *Process) finish(err error) {
	p.Stopping()
	switch {
	case err == nil:
		p.Log.Info("stopped")
	case p.separateLog: // The caller prints err to standard error, but the log goes elsewhere, so log err too.
		p.Log.Error("stopped", "error", err)
	}
	p.watchdog.close()
	if p.pid != nil && !p.remover.remove(p.pid.path) {
		if err := p.pid.remove(); err != nil {
			p.Log.Warn("cannot remove the -pidfile", "error", err)
		}
	}
	p.remover.close()
}
