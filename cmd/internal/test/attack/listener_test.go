package attack

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// httpClient returns an HTTP client that always connects to the address at, regardless of the URL.
func httpClient(t *testing.T, network, at string, cfg *tls.Config) *http.Client {
	tr := &http.Transport{DisableKeepAlives: true, TLSClientConfig: cfg,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, network, at)
		}}
	return &http.Client{Transport: tr, Timeout: testutil.Timeout}
}

// TestHalfOpenAdminRequests checks that an admin listener serves health checks despite many idle connections and
// incomplete requests.
func TestHalfOpenAdminRequests(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	victim := cluster.servers[0]
	watch := loadCert(t, "ca", "watch").Client(tlsconf.ClientOptions{Host: "127.0.0.1", Roles: tlsconf.Roles})
	for _, l := range []struct {
		network, at, url string
		cfg              *tls.Config
	}{
		{"tcp", cluster.tcp[0], "http://127.0.0.1/healthz", nil},
		{"unix", victim.Dir + "/admin.sock", "http://127.0.0.1/healthz", nil},
		{"tcp", cluster.tls[0], "https://127.0.0.1/healthz", watch},
	} {
		for i := range scaled(300) {
			c := dial(t, l.network, l.at)
			sent := []string{"", "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n",
				"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"}[i%3]
			if _, err := io.WriteString(c, sent); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		resp, err := httpClient(t, l.network, l.at, l.cfg).Get(l.url)
		if err != nil {
			t.Errorf("%s: %v", l.url, err)
			continue
		}
		resp.Body.Close()
		t.Logf("%s at %s with %d other connections: %s after %v", l.url, l.at, scaled(300),
			resp.Status, time.Since(began))
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", l.url, resp.Status)
		}
	}
}

// addLargestSession stores a session of the maximum size and returns its ID.
func addLargestSession(t *testing.T, c *client.Client) []byte {
	t.Helper()
	id := []byte(t.Name())
	testutil.OK(t, c.Add(t.Context(), id, make([]byte, wire.MaxPayload-8-len(id)), time.Minute))
	return id
}

// TestClientsThatNeverRead checks that the memory of a node and of the proxy stays bounded when clients request large
// values and do not read the responses.
func TestClientsThatNeverRead(t *testing.T) {
	onlyWithMakeAttack(t)
	expectUnharmed(t)
	c := cluster.client(t, cluster.servers[0])
	defer c.Close()
	get := wire.AppendMessage(nil, &wire.Message{Op: 1, Payload: addLargestSession(t, c)})
	var all []byte
	for range 512 {
		all = append(all, get...)
	}
	open := map[string]func() net.Conn{
		"n1": func() net.Conn {
			c := dial(t, "tcp", strings.TrimPrefix(cluster.servers[0].Listen.String(), "TLS:"))
			return tls.Client(c, unverifiedTLS(loadCert(t, "ca", "web1")))
		},
		"the proxy": func() net.Conn { return dial(t, "unix", cluster.socket) },
	}
	for who, dial := range open {
		var conns []net.Conn
		for range scaled(200) {
			c := dial()
			testutil.OK(t, c.SetDeadline(time.Now().Add(testutil.Timeout)))
			_, _ = c.Write(all) // the server may close the connection mid-write
			conns = append(conns, c)
		}
		answered := 0
		for _, c := range conns {
			if _, err := io.ReadFull(c, make([]byte, 1)); err == nil {
				answered++
			}
		}
		t.Logf("%d of %d clients that requested 16 MiB each from %s got a response", answered, len(conns), who)
	}
}

// TestIncompleteRequests checks that the proxy's memory stays bounded when many clients send all but the last byte of a
// large request.
func TestIncompleteRequests(t *testing.T) {
	onlyWithMakeAttack(t)
	expectUnharmed(t)
	store := wire.AppendMessage(nil, &wire.Message{Op: codec.OpStore, Payload: make([]byte, wire.MaxValue)})
	// Write concurrently, because the proxy makes a connection wait for memory before it closes the connection.
	var all sync.WaitGroup
	for range scaled(1500) {
		c := dial(t, "unix", cluster.socket)
		testutil.OK(t, c.SetWriteDeadline(time.Now().Add(testutil.Timeout)))
		all.Go(func() { _, _ = c.Write(store[:len(store)-1]) }) // the proxy may close the connection mid-write
	}
	all.Wait()
}

// TestCrossSiteRequests checks that a malicious web page cannot use an administrator's browser to call the admin API,
// either by DNS rebinding or by a cross-origin request that carries the browser's client certificate.
func TestCrossSiteRequests(t *testing.T) {
	testutil.Large(t)
	host, err := os.Hostname()
	testutil.OK(t, err)
	ask := func(c *http.Client, r *http.Request) {
		t.Helper()
		resp, err := c.Do(r)
		testutil.OK(t, err)
		defer resp.Body.Close()
		said, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s %s, host %s, origin %s: got %s, %.100s, want 403",
				r.Method, r.URL, r.Host, r.Header["Origin"], resp.Status, said)
		}
	}
	for _, name := range []string{host + ".evil.example", "127.0.0.1.evil.example", "localhost.evil.example"} {
		r := httptest.NewRequest(http.MethodPost, "http://127.0.0.1/v1/grant", strings.NewReader(`{"name":"evil"}`))
		r.RequestURI, r.Host = "", name
		ask(httpClient(t, "tcp", cluster.tcp[0], nil), r)
	}
	r := httptest.NewRequest(http.MethodPost, "https://127.0.0.1/v1/grant", strings.NewReader(`{"name":"evil"}`))
	r.RequestURI = ""
	r.Header.Set("Origin", "https://evil.example")
	ask(httpClient(t, "tcp", cluster.tls[0], unverifiedTLS(loadCert(t, "ca", "me"))), r)
}
