package proxy_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire/store"
)

// TestReady checks that Ready returns nil during a short outage, returns ErrDown after a long outage, and returns nil
// again after recovery.
func TestReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 1)
		w.open(proxy.Config{})
		synctest.Sleep(time.Minute)
		w.servers[0].stop()
		synctest.Sleep(time.Second)
		if err := w.Ready(); err != nil {
			t.Errorf("Ready during a short outage = %v, want nil", err)
		}
		synctest.Sleep(proxy.DefaultTimeout)
		if err := w.Ready(); !errors.Is(err, store.ErrDown) {
			t.Errorf("Ready after a long outage = %v, want ErrDown", err)
		}
		w.servers[0].start()
		synctest.Sleep(proxy.DefaultRetry)
		if err := w.Ready(); err != nil {
			t.Errorf("Ready after recovery = %v, want nil", err)
		}
	})
}
