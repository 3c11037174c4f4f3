package daemon

import (
	"context"
	"log/slog"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/distcache/distcache/internal/app/healthz"
)

// Ready tells systemd, and the parent process if -daemon was used, that the service has started. If systemd's watchdog
// is enabled, Ready starts pinging it for as long as alive returns nil.
func (p *Process) Ready(alive healthz.Check) error {
	close(p.ready)
	p.warnAboutSocketFlags()
	p.notify(sd.SdNotifyReady)
	interval, err := sd.SdWatchdogEnabled(false)
	if err != nil {
		p.Log.Warn("cannot read systemd's watchdog settings", "error", err)
	}
	if interval > 0 {
		p.watchdog = startWatchdog(p.Log, interval, alive, p.notify)
	}
	return p.detach()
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
