package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/internal/base/wait"
)

// awaitInterval is the pause between two checks of Await.
const awaitInterval = 250 * time.Millisecond

// Await calls check until it returns nil or ctx is done. It is for something that the service needs in order to start,
// and that may arrive at any time. Await logs message with each new error of check, and shows both in "systemctl
// status".
//
// A service that waits counts as started for systemd and for -daemon. Otherwise it would hold up the boot, and with it
// the program or the operator who is to deliver what it waits for.
func (p *Process) Await(ctx context.Context, message string, check func() error) error {
	for reported := ""; ; {
		err := check()
		if err == nil {
			p.notify("STATUS=")
			return nil
		}
		reason := err.Error()
		if hint, ok := errors.AsType[*config.HintError](err); ok {
			reason += ". " + hint.Hint
		}
		if reason != reported {
			reported = reason
			p.Log.Warn(message, "reason", reason)
			status := message + ": " + strings.ReplaceAll(reason, "\n", " ") // A line break would end the status.
			p.notify("STATUS=" + status)
			if p.parent != nil { // Tell the terminal too, because the log goes elsewhere.
				fmt.Fprintln(os.Stderr, status)
			}
			if err := p.announceStart(); err != nil {
				return err
			}
		}
		if !wait.For(ctx, awaitInterval) {
			return ctx.Err()
		}
	}
}

// Ready tells systemd, and the parent process if -daemon was used, that the service has started. If systemd's watchdog
// is enabled, the process pings it for as long as alive returns nil.
func (p *Process) Ready(alive healthz.Check) error {
	p.alive.Store(&alive)
	close(p.ready)
	p.warnAboutSocketFlags()
	return p.announceStart()
}

// announceStart notifies systemd and the parent process, and starts the watchdog. Only the first call has an effect.
func (p *Process) announceStart() error {
	if p.announced {
		return nil
	}
	p.announced = true
	p.notify(sd.SdNotifyReady)
	interval, err := sd.SdWatchdogEnabled(false)
	if err != nil {
		p.Log.Warn("cannot read systemd's watchdog settings", "error", err)
	}
	if interval > 0 {
		p.watchdog = startWatchdog(p.Log, interval, p.checkAlive, p.notify)
	}
	return p.detach()
}

// checkAlive runs the liveness check that was passed to Ready. Until then, the process counts as alive.
func (p *Process) checkAlive(ctx context.Context) error {
	if alive := p.alive.Load(); alive != nil {
		return (*alive)(ctx)
	}
	return nil
}

func (p *Process) notify(state string) {
	if _, err := sd.SdNotify(false, state); err != nil {
		p.Log.Warn("cannot notify systemd", "state", state, "error", err)
	}
}

// A watchdog sends periodic keep-alive pings to systemd while the service's liveness check passes.
type watchdog struct {
	stop context.CancelFunc
	done chan struct{}
}

func startWatchdog(log *slog.Logger, interval time.Duration, alive healthz.Check, notify func(string)) *watchdog {
	ctx, stop := context.WithCancel(context.Background())
	w := &watchdog{stop, make(chan struct{})}
	pause := interval / 4
	alive = healthz.Shared(alive, pause)
	go func() {
		defer close(w.done)
		t := time.NewTicker(pause)
		defer t.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
			}
			if err := alive(ctx); err != nil && ctx.Err() == nil {
				log.Error("liveness check failed; not pinging systemd's watchdog", "error", err)
				continue
			}
			notify(sd.SdNotifyWatchdog)
		}
	}()
	return w
}

func (w *watchdog) close() {
	if w != nil {
		w.stop()
		<-w.done
	}
}
