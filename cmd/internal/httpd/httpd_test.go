package httpd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/test/testutil"
)

// serve starts a Server for handler on a Unix socket and a TCP port, and returns the addresses keyed by network.
func serve(t *testing.T, handler http.Handler) map[string]string {
	t.Helper()
	s := New(handler, slog.New(slog.DiscardHandler), 10*time.Second)
	at := make(map[string]string)
	for _, network := range []string{"unix", "tcp"} {
		l := testutil.Listen(t, network)
		at[network] = l.Addr().String()
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		t.Cleanup(func() {
			if err := <-served; err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() { s.Shutdown(context.Background()) })
	return at
}

func get(t *testing.T, network, at, path string) (int, error) {
	t.Helper()
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return system.Current().Dial(ctx, network, at)
		}}}
	r, err := client.Get("http://127.0.0.1" + path)
	if err != nil {
		return 0, err
	}
	defer r.Body.Close()
	_, err = io.Copy(io.Discard, r.Body)
	return r.StatusCode, err
}

// TestManyIdleConnections checks that clients that hold many connections open, idle or with an incomplete request,
// cannot lock out other clients.
func TestManyIdleConnections(t *testing.T) {
	for _, network := range []string{"unix", "tcp"} {
		for what, sent := range map[string]string{
			"silent":      "",
			"half-open":   "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n",
			"idle after":  "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n",
			"half a body": "POST /x HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 10\r\n\r\nabc",
		} {
			testutil.RunBubble(t, network+" "+what, func(t *testing.T) {
				at := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					io.WriteString(w, "ok")
				}))
				for range 5 * maxConns {
					c := testutil.Dial(t, network, at[network])
					io.WriteString(c, sent)
				}
				for range 10 {
					if code, err := get(t, network, at[network], "/healthz"); err != nil || code != http.StatusOK {
						t.Fatalf("%d, %v", code, err)
					}
				}
			})
		}
	}
}

// TestManyRequests checks that at the limit of concurrent requests, the server rejects new requests but still serves
// health checks, metrics and the local socket.
func TestManyRequests(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		begun, end := make(chan struct{}, 2*maxConns), make(chan struct{})
		all := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/long" {
				begun <- struct{}{}
				<-end
			}
		}))
		at := all["tcp"]
		ended := make(chan string, maxBusy)
		for range maxBusy {
			go func() {
				code, err := get(t, "tcp", at, "/long")
				ended <- fmt.Sprint(code, err)
			}()
		}
		for range maxBusy {
			<-begun
		}
		synctest.Wait()
		for path, want := range map[string]int{
			"/v1/status": http.StatusServiceUnavailable, "/healthz": 200, "/readyz": 200, "/metrics": 200,
			"/v1/profile/heap": 200,
		} {
			if code, err := get(t, "tcp", at, path); err != nil || code != want {
				t.Errorf("%s: %d, %v; want %d", path, code, err, want)
			}
		}
		if code, err := get(t, "unix", all["unix"], "/v1/status"); err != nil || code != http.StatusOK {
			t.Fatalf("on the local socket: %d, %v", code, err)
		}
		if got := <-ended; strings.HasPrefix(got, "200") {
			t.Errorf("the request that made room for the local request got %s", got)
		}
		close(end)
		for range maxBusy - 1 {
			if got := <-ended; !strings.HasPrefix(got, "200") {
				t.Errorf("in-flight request: got %s, want 200", got)
			}
		}
		if code, err := get(t, "tcp", at, "/v1/status"); err != nil || code != http.StatusOK {
			t.Errorf("afterwards: %d, %v", code, err)
		}
	})
}

// stuckListener is a net.Listener that returns the connections that the test sends on its channel. The test uses it to
// supply a blocked connection.
type stuckListener struct {
	net.Listener
	conns chan net.Conn
}

func (l stuckListener) Accept() (net.Conn, error) {
	if nc, ok := <-l.conns; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (l stuckListener) Close() error { close(l.conns); return nil }

// TestStuckConnection checks that Shutdown returns even if closing a client's TLS connection would block.
func TestStuckConnection(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := New(http.NotFoundHandler(), slog.New(slog.DiscardHandler), time.Second)
		ours, theirs := net.Pipe()
		defer ours.Close()
		c := testutil.NewStuckTLS(theirs)
		l := stuckListener{conns: make(chan net.Conn, 1)}
		l.conns <- c
		go s.Serve(l)
		<-c.Stuck
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		testutil.Returns(t, "stopping the server", func() { s.Shutdown(ctx) })
	})
}
