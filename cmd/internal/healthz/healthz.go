// Package healthz implements a service's health checks: the /healthz and /readyz endpoints for load balancers and
// monitoring, and the check that drives systemd's watchdog.
package healthz

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/singleflight"
)

// A Check tests the health of a service. It returns nil if the service is healthy, a [Remark] if the service is
// degraded but working, and any other error if the check fails. It should return when its context is canceled.
type Check func(context.Context) error

// A Remark is a warning returned by a health check that nevertheless passes.
type Remark string

func (r Remark) Error() string { return string(r) }

// passed reports whether err, the result of a Check, counts as a pass, and returns its Remark if it has one.
func passed(err error) (remark Remark, ok bool) { return remark, err == nil || errors.As(err, &remark) }

// pollInterval is how often Await runs its check.
const pollInterval = 100 * time.Millisecond

// ErrStuck is returned when a health check times out.
var ErrStuck = errors.New("health check timed out")

// Shared wraps check so that it returns within timeout, even if check hangs. Concurrent calls share a single run of
// check (singleflight), so hung checks do not pile up.
func Shared(check Check, timeout time.Duration) Check {
	var group singleflight.Group
	return func(ctx context.Context) error {
		result := group.DoChan("", func() (any, error) {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			return nil, check(ctx)
		})
		late := time.NewTimer(timeout)
		defer late.Stop()
		select {
		case r := <-result:
			return r.Err
		case <-late.C:
			return fmt.Errorf("%w (%v)", ErrStuck, timeout)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkTimeout is the time limit for the checks behind /healthz and /readyz.
const checkTimeout = 2 * time.Second

// Handle registers the liveness endpoint /healthz, backed by alive, and the readiness endpoint /readyz, backed by
// ready.
func Handle(mux interface{ Handle(string, http.Handler) }, alive, ready Check) {
	mux.Handle("GET /healthz", Handler(Shared(alive, checkTimeout)))
	mux.Handle("GET /readyz", Handler(Shared(ready, checkTimeout)))
}

// Await polls check until it passes, and returns nil. If ctx is canceled first, it returns the context's error.
func Await(ctx context.Context, check Check) error {
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		if _, ok := passed(check(ctx)); ok {
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
	}
}

// Handler returns an HTTP handler that runs check. It responds with 200 and any [Remark] if the check passes, and with
// 503 and the error otherwise.
func Handler(check Check) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		err := check(r.Context())
		remark, ok := passed(err)
		if !ok {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintln(w, err)
			return
		}
		if remark != "" {
			fmt.Fprintf(w, "ok, but %s\n", remark)
			return
		}
		io.WriteString(w, "ok\n")
	})
}
