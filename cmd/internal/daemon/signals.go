package daemon

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/system"
)

// reopenTimeout is how long shutdown waits for a log file reopen that is blocked, for example on a hung disk.
const reopenTimeout = time.Second

// hangupIgnored is true if the process was started by nohup or systemd. SIGHUP then does not mean that the terminal was
// closed, and must not stop the process.
var hangupIgnored = signal.Ignored(syscall.SIGHUP) || os.Getenv("NOTIFY_SOCKET") != ""

// signals starts handling SIGHUP, SIGUSR1, SIGUSR2 and SIGPIPE. The returned context is derived from ctx and is
// canceled when one of these signals stops the daemon. Call done to stop handling signals.
func (o *Options) signals(ctx context.Context, p *Process) (stopped context.Context, done func()) {
	stopped, stop := context.WithCancel(ctx)
	reopens := p.detached || o.logFile != ""
	ch := make(chan os.Signal, 8)
	stopNotifying := system.Current().Notify(ch, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGPIPE, syscall.SIGHUP)
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		// This channel is closed when the daemon becomes ready. The loop then sets the variable to nil, so that its
		// case runs only once.
		ready := p.ready
		early := false // true if a SIGHUP arrived before Ready
		reload := func() {
			if f := p.reload.Load(); f != nil {
				(*f)()
			}
		}
		for {
			select {
			case <-quit:
				return
			case <-ready:
				ready = nil
				if early {
					reload()
				}
			case s := <-ch:
				switch {
				case s == syscall.SIGHUP && (reopens || hangupIgnored || p.reload.Load() != nil):
					if reopens {
						p.reopenLog()
					}
					p.Log.Info("received SIGHUP; settings that cannot be reloaded take effect at the next restart")
					if early = ready != nil; !early {
						reload()
					}
				case s == syscall.SIGHUP, s != syscall.SIGPIPE && o.killable:
					p.Log.Info("stopping", "signal", s.String())
					stop()
				}
			}
		}
	}()
	return stopped, func() {
		stopNotifying()
		close(quit)
		select {
		case <-ended:
		case <-time.After(reopenTimeout):
		}
		stop()
	}
}

func (p *Process) reopenLog() {
	if err := p.output.reopen(); err != nil {
		p.Log.Warn("cannot reopen the log file; still writing to the old file", "error", err)
		return
	}
	if p.detached {
		if err := p.output.captureCrashes(); err != nil {
			p.Log.Warn("cannot redirect crash reports to the log file", "error", err)
		}
	}
}
