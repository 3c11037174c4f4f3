package daemon

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// reopenTimeout is how long the end of the process waits for a log file that is being opened, on a disk that hangs.
const reopenTimeout = time.Second

// hangupIgnored tells whether this process was started under nohup or by systemd. SIGHUP then does not say that the
// terminal has gone.
var hangupIgnored = signal.Ignored(syscall.SIGHUP) || os.Getenv("NOTIFY_SOCKET") != ""

// signals handles the signals that Main does not handle. The context stopped ends with ctx, or at a signal that stops
// the daemon. done ends the handling.
func (o *Options) signals(ctx context.Context, p *Process) (stopped context.Context, done func()) {
	stopped, stop := context.WithCancel(ctx)
	reopens := p.detached || o.logFile != ""
	ch := make(chan os.Signal, 8)
	signal.Notify(ch, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGPIPE, syscall.SIGHUP)
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ready := p.ready // nil once Ready was called
		early := false   // a SIGHUP came before that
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
		signal.Stop(ch)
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
		p.Log.Warn("the log file was not opened anew: the log goes on in the old one", "error", err)
		return
	}
	if p.detached {
		if err := p.output.captureCrashes(); err != nil {
			p.Log.Warn("a crash would not be logged", "error", err)
		}
	}
}
