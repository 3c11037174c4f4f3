package hostcache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// Dials in these tests reach no network. They succeed, except for these two addresses.
const (
	refusing  = "10.0.0.98"
	blackHole = "10.0.0.99"
)

// foreign is reserved for documentation, so no local interface has this address.
const foreign = "192.0.2.1"

var servfail = testutil.DNSFaults["SERVFAIL"]

// An env is a Cache with a fake name server and a directory. All its methods concern the name "host".
type env struct {
	*Cache
	t   *testing.T
	dns testutil.Resolver
	dir string
	out testutil.Buffer
}

func newEnv(t *testing.T, addresses ...string) *env {
	e := &env{t: t, dir: t.TempDir()}
	e.dns.Set("host", addresses...)
	e.restart()
	t.Cleanup(func() { e.Close() })
	return e
}

// restart replaces the Cache with one that knows only what was saved.
func (e *env) restart() {
	if e.Cache != nil {
		e.Close()
	}
	e.Cache = New(&e.dns, slog.New(slog.NewTextHandler(&e.out, nil)))
	e.Load(e.dir)
	e.SaveIn(e.dir)
}

// change sets the host's addresses and the name server's fault, once the last answer is no longer fresh.
func (e *env) change(fault testutil.DNSFault, addresses ...string) {
	<-time.After(freshFor)
	e.dns.Set("host", addresses...)
	e.dns.Fail(fault)
}

type fakeConn struct {
	net.Conn
	ip string
}

func (c fakeConn) closed() bool { return c.SetDeadline(time.Time{}) == io.ErrClosedPipe }

func (e *env) dial(timeout time.Duration) (fakeConn, error) {
	ctx, cancel := context.WithTimeout(e.t.Context(), timeout)
	defer cancel()
	c, err := e.Dial(ctx, "Host", 0, func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
		switch ip.String() {
		case refusing:
			return nil, syscall.ECONNREFUSED
		case blackHole:
			<-ctx.Done()
			return nil, ctx.Err()
		}
		c, _ := net.Pipe()
		return fakeConn{c, ip.String()}, nil
	})
	conn, _ := c.(fakeConn)
	return conn, err
}

// reaches checks that a dial connects to the address want within timeout.
func (e *env) reaches(want string, timeout time.Duration) fakeConn {
	e.t.Helper()
	c, err := e.dial(timeout)
	if err != nil || c.ip != want {
		e.t.Fatalf("connected to %q, %v; want %s", c.ip, err, want)
	}
	return c
}

func (e *env) listensOn(want string) {
	e.t.Helper()
	if ip, err := e.ListenIP(e.t.Context(), "host", 0); err != nil || ip.String() != want {
		e.t.Fatalf("listens on %v, %v; want %s", ip, err, want)
	}
}

func TestDialDuringOutage(t *testing.T) {
	for name, fault := range testutil.DNSFaults {
		testutil.RunBubble(t, name, func(t *testing.T) {
			e := newEnv(t, "10.0.0.1")
			first := e.reaches("10.0.0.1", time.Second)
			e.change(fault, "10.0.0.1")
			for range 600 {
				if c := e.reaches("10.0.0.1", 2*dialLookupWait); c.closed() || first.closed() {
					t.Fatal("a connection to the right address was closed")
				}
				<-time.After(100 * time.Millisecond)
			}
			if n := e.dns.Lookups(); n > 62 {
				t.Errorf("%d lookups in a minute, want at most one per second", n)
			}
			if n := strings.Count(e.out.String(), "WARN"); (n == 1) != (fault.Err != nil) {
				t.Errorf("want one warning if lookups fail, got:\n%s", &e.out)
			}
			e.restart()
			e.reaches("10.0.0.1", 2*dialLookupWait)
		})
	}
}

// TestSlowFirstLookup checks that a lookup outlives the dial that started it, and that the next dial uses its answer.
func TestSlowFirstLookup(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e := newEnv(t, "10.0.0.1")
		e.dns.Fail(testutil.DNSFault{Delay: 30 * time.Second})
		if _, err := e.dial(time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		<-time.After(time.Minute)
		e.reaches("10.0.0.1", time.Second)
	})
}

// TestServerIsDown checks that the address of a server that has never accepted a connection is remembered too, and that
// its refusal is reported without waiting for DNS. A fast election depends on that error.
func TestServerIsDown(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e := newEnv(t, refusing)
		for range 2 {
			if _, err := e.dial(2 * dialLookupWait); err != syscall.ECONNREFUSED {
				t.Errorf("got %v, want a refusal", err)
			}
			e.change(testutil.DNSFaults["silent"])
			e.restart()
		}
	})
}

func TestNameMoves(t *testing.T) {
	slow := testutil.DNSFault{Delay: 200 * time.Millisecond}
	testutil.RunBubble(t, "prompt answer", func(t *testing.T) {
		e := newEnv(t, "10.0.0.1")
		e.reaches("10.0.0.1", time.Second)
		e.change(testutil.DNSFault{Delay: dialLookupWait / 2}, "10.0.0.2")
		e.reaches("10.0.0.2", time.Second)
		e.change(servfail)
		e.restart()
		e.reaches("10.0.0.2", time.Second)
	})
	testutil.RunBubble(t, "the old address is silent", func(t *testing.T) {
		e := newEnv(t, blackHole)
		_, _ = e.dial(time.Second)
		e.change(slow, "10.0.0.2")
		e.reaches("10.0.0.2", time.Second)
	})
	testutil.RunBubble(t, "another server has the old address", func(t *testing.T) {
		e := newEnv(t, "10.0.0.1")
		before := e.reaches("10.0.0.1", time.Second)
		e.change(slow, "10.0.0.2")
		wrong := e.reaches("10.0.0.1", time.Second)
		<-time.After(slow.Delay)
		if !wrong.closed() || before.closed() {
			t.Errorf("closed: stale connection %v, earlier connection %v", wrong.closed(), before.closed())
		}
		e.reaches("10.0.0.2", time.Second)
	})
	testutil.RunBubble(t, "the new address never worked", func(t *testing.T) {
		e := newEnv(t, "10.0.0.1")
		e.reaches("10.0.0.1", time.Second)
		e.change(testutil.DNSFault{}, refusing)
		if c, err := e.dial(time.Second); err == nil {
			t.Errorf("connected to %s against a fresh answer", c.ip)
		}
		e.change(servfail)
		e.restart()
		e.reaches("10.0.0.1", time.Second)
	})
}

func TestSeveralAddresses(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		newEnv(t, refusing, blackHole, "10.0.0.1", "10.0.0.2").reaches("10.0.0.1", 2*attemptDelay)
	})
}

func TestListenDuringOutage(t *testing.T) {
	for name, fault := range testutil.DNSFaults {
		testutil.RunBubble(t, name, func(t *testing.T) {
			e := newEnv(t, "::1", "127.0.0.1")
			e.listensOn("127.0.0.1")
			e.change(fault)
			e.restart()
			e.listensOn("127.0.0.1")
		})
	}
}

// TestOwnNameMoves checks that a listener waits for a slow answer, and never uses the address of another machine.
func TestOwnNameMoves(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e := newEnv(t, "127.0.0.1")
		e.listensOn("127.0.0.1")
		e.change(testutil.DNSFault{Delay: listenLookupWait - time.Second}, foreign)
		e.restart()
		e.listensOn(foreign)

		e.change(servfail)
		e.restart()
		if ip, err := e.ListenIP(t.Context(), "host", 0); !errors.Is(err, servfail.Err) {
			t.Errorf("got %v, %v; want the error of the lookup", ip, err)
		}
		e.change(testutil.DNSFault{Delay: 2 * listenLookupWait}, "127.0.0.1")
		e.listensOn("127.0.0.1")
	})
}

// TestDamagedFile checks that a damaged file is ignored with a warning, and then replaced.
func TestDamagedFile(t *testing.T) {
	for name, text := range map[string]string{
		"empty":         "",
		"truncated":     `[{"host":"host","addresses":["10.0.0.7"]},{"ho`,
		"wrong type":    `{"host":1}`,
		"null":          `[null]`,
		"no addresses":  `[{"host":"host","worked":"10.0.0.7"}]`,
		"empty address": `[{"host":"host","addresses":[""]}]`,
		"wildcard":      `[{"host":"host","addresses":["10.0.0.7"],"worked":"::ffff:0.0.0.0"}]`,
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			e := newEnv(t)
			testutil.OK(t, os.WriteFile(filepath.Join(e.dir, FileName), []byte(text), 0o600))
			e.restart()
			if c, err := e.dial(time.Second); err == nil || !strings.Contains(e.out.String(), "damaged") {
				t.Errorf("connected to %q, %v, and logged:\n%s", c.ip, err, &e.out)
			}
			e.change(testutil.DNSFault{}, "10.0.0.1")
			e.reaches("10.0.0.1", time.Second)
			e.change(servfail)
			e.restart()
			e.reaches("10.0.0.1", time.Second)
		})
	}
}

// TestUnusableFile checks that a file that can be neither read nor replaced blocks nothing, and that the addresses are
// saved once the obstacle is gone.
func TestUnusableFile(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e := newEnv(t, "10.0.0.1")
		path := filepath.Join(e.dir, FileName)
		testutil.OK(t, syscall.Mkfifo(path, 0o600))
		e.restart()
		e.reaches("10.0.0.1", time.Second)
		synctest.Wait()
		if n := strings.Count(e.out.String(), "cannot save"); n != 1 {
			t.Errorf("want one warning about saving, got:\n%s", &e.out)
		}
		testutil.OK(t, os.Remove(path))
		e.change(testutil.DNSFault{}, "10.0.0.1")
		e.reaches("10.0.0.1", time.Second)
		e.change(servfail)
		e.restart()
		e.reaches("10.0.0.1", time.Second)
	})
}

// TestManyNames checks that a flood of names neither grows the Cache nor displaces a name that works.
func TestManyNames(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e := newEnv(t, "10.0.0.1")
		e.reaches("10.0.0.1", time.Second)
		e.change(servfail)
		for i := range 2 * maxNames {
			_, _ = e.Lookup(t.Context(), fmt.Sprint("other", i), 0)
		}
		if len(e.entries) > maxNames {
			t.Errorf("the cache has %d names", len(e.entries))
		}
		e.reaches("10.0.0.1", time.Second)
	})
}

func TestIPVersions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e := newEnv(t, "10.0.0.1", "fd00::1")
		for range 2 {
			for version, want := range map[int]string{4: "10.0.0.1", 6: "fd00::1"} {
				got, _ := e.Lookup(t.Context(), "host", version)
				if !slices.Equal(got, []netip.Addr{netip.MustParseAddr(want)}) {
					t.Errorf("IPv%d: got %v, want %s", version, got, want)
				}
			}
			e.change(servfail)
			e.restart()
		}
	})
}
