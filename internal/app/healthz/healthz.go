// Package healthz has the health checks of a service: /healthz and /readyz for load balancers and monitoring, and the
// check behind systemd's watchdog.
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

// A Check returns nil when all is well, a Remark when the service does its work though not all is, else what is
// wrong. It should return when its context ends.
type Check func(context.Context) error

// A Remark is what a check that is passed has to say.
type Remark string

func (r Remark) Error() string { return string(r) }

// passed tells whether a check with this result is passed, and what it has to say then.
func passed(err error) (remark Remark, ok bool) { return remark, err == nil || errors.As(err, &remark) }

// pollInterval is the time between two checks of Await.
const pollInterval = 100 * time.Millisecond

// ErrStuck is the error of a check that did not return in time.
var ErrStuck = errors.New("no answer in time")

// Shared makes a check that returns within bound, even if the given check hangs. Calls while a check is under way share
// its result, so that hanging checks don't pile up.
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

// bound is how long a check of a service may take.
const checkTimeout = 2 * time.Second

// Handle adds /healthz, which tells whether a service is alive, and /readyz, which tells whether it can do its work.
func Handle(mux interface{ Handle(string, http.Handler) }, alive, ready Check) {
	mux.Handle("GET /healthz", Handler(Shared(alive, checkTimeout)))
	mux.Handle("GET /readyz", Handler(Shared(ready, checkTimeout)))
}

// Await calls the check until it is passed, and returns nil. When ctx ends before, it returns ctx's error.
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

// Handler answers 200 when the check is passed, with its remark if there is one, else 503 with the check's error.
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
