package healthz_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSharedRunsCheckOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		release := make(chan struct{})
		bad := errors.New("bad")
		check := healthz.Shared(func(context.Context) error {
			asked.Add(1)
			<-release
			return bad
		}, time.Second)
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				if err := check(t.Context()); err != bad {
					t.Errorf("%v", err)
				}
			})
		}
		synctest.Wait()
		close(release)
		wg.Wait()
		if asked.Load() != 1 {
			t.Errorf("check ran %d times, want 1", asked.Load())
		}
		if err := check(t.Context()); err != bad || asked.Load() != 2 {
			t.Errorf("next call: got %v after %d runs, want the error after 2", err, asked.Load())
		}
	})
}

func TestSharedGivesUpOnACheckThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		release := make(chan struct{})
		check := healthz.Shared(func(context.Context) error {
			asked.Add(1)
			<-release
			return nil
		}, time.Second)
		for range 3 {
			if err := check(t.Context()); !errors.Is(err, healthz.ErrStuck) {
				t.Errorf("%v", err)
			}
		}
		if asked.Load() != 1 {
			t.Errorf("got %d hung checks, want 1", asked.Load())
		}
		close(release)
		synctest.Wait()
		if err := check(t.Context()); err != nil {
			t.Errorf("after the check recovered: %v", err)
		}
	})
}

func TestHandler(t *testing.T) {
	var err error
	h := healthz.Handler(func(context.Context) error { return err })
	ask := func() (int, string) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		return w.Code, w.Body.String()
	}
	if code, body := ask(); code != 200 || body != "ok\n" {
		t.Errorf("healthy: got %d %q", code, body)
	}
	err = errors.New("no leader")
	if code, body := ask(); code != 503 || body != "no leader\n" {
		t.Errorf("unhealthy: got %d %q", code, body)
	}
	err = healthz.Remark("the disk is nearly full")
	if code, body := ask(); code != 200 || body != "ok, but the disk is nearly full\n" {
		t.Errorf("healthy with a remark: got %d %q", code, body)
	}
}

// TestAwait checks that Await returns when the health check passes, with or without a warning (a Remark), or when the
// context expires.
func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		asked := 0
		err := healthz.Await(ctx, func(context.Context) error {
			if asked++; asked < 4 {
				return errors.New("not yet")
			}
			return nil
		})
		if err != nil || asked != 4 {
			t.Errorf("got %d checks and error %v, want 4 and nil", asked, err)
		}
		testutil.OK(t, healthz.Await(ctx, func(context.Context) error { return healthz.Remark("not all is well") }))
		err = healthz.Await(ctx, func(context.Context) error { return errors.New("never") })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
