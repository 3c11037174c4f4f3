package hostcache

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A route says how a dial over one IP version ends, and when.
type route struct {
	delay time.Duration
	err   error
}

var (
	open    = route{}
	refused = route{err: syscall.ECONNREFUSED}
	dropped = route{delay: time.Hour}
)

// A dualStack is an env whose host has both kinds of address. DNS lists IPv6 first, but only IPv4 has worked.
type dualStack struct {
	*env
	inFlight atomic.Int32
}

func newDualStack(t *testing.T) *dualStack {
	d := &dualStack{env: newEnv(t, "fd00::1", "fd00::2", "10.0.0.1")}
	_, err := d.dialOver(open, dropped)
	testutil.OK(t, err)
	return d
}

func (d *dualStack) dialOver(v4, v6 route) (took time.Duration, err error) {
	began := time.Now()
	_, err = d.Dial(d.t.Context(), "host", 0, func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
		d.inFlight.Add(1)
		defer d.inFlight.Add(-1)
		r := v6
		if ip.Is4() {
			r = v4
		}
		select {
		case <-time.After(r.delay):
			conn, _ := net.Pipe()
			return conn, r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	return time.Since(began), err
}

func TestDroppedIPVersionDelaysNothing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		d := newDualStack(t)
		d.restart()
		for range 500 {
			if took, err := d.dialOver(refused, dropped); err != refused.err || took > 20*time.Millisecond {
				t.Fatalf("got %v after %v, want a prompt refusal", err, took)
			}
			synctest.Wait()
			if n := d.inFlight.Load(); n > 2 {
				t.Fatalf("%d attempts are in flight for two addresses", n)
			}
		}
		if took, err := d.dialOver(open, dropped); err != nil || took > 0 {
			t.Errorf("got %v after %v, want a connection at once", err, took)
		}
	})
}

func TestServerMovesToOtherIPVersion(t *testing.T) {
	for i, c := range []struct {
		v4, v6     route
		needsProbe bool
	}{
		{refused, open, false},
		{dropped, open, false},
		{route{80 * time.Millisecond, refused.err}, route{delay: 100 * time.Millisecond}, false},
		{refused, route{delay: 300 * time.Millisecond}, true},
	} {
		testutil.RunBubble(t, fmt.Sprint(i), func(t *testing.T) {
			d := newDualStack(t)
			if _, err := d.dialOver(c.v4, c.v6); !c.needsProbe {
				testutil.OK(t, err)
			}
			synctest.Sleep(2 * c.v6.delay)
			if took, err := d.dialOver(c.v4, c.v6); err != nil || took != c.v6.delay {
				t.Errorf("got %v after %v, want a connection after %v", err, took, c.v6.delay)
			}
		})
	}
}

// TestFailedProbeIsRepeated moves a server to a slow route of the other IP version after a probe has found nothing.
func TestFailedProbeIsRepeated(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		d := newDualStack(t)
		slow := route{delay: 300 * time.Millisecond}
		for _, v6 := range []route{dropped, slow} {
			if _, err := d.dialOver(refused, v6); err != refused.err {
				t.Fatalf("got %v, want a refusal that starts a probe", err)
			}
			synctest.Sleep(2 * probeTimeout)
		}
		_, err := d.dialOver(refused, slow)
		testutil.OK(t, err)
	})
}
