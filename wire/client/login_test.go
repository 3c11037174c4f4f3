package client_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// TestGuideShowsTheTestedSite checks that the web site in the Go guide is the one that TestLoginExample runs.
func TestGuideShowsTheTestedSite(t *testing.T) {
	guide, err := os.ReadFile(testutil.SourcePath("docs/go.md"))
	testutil.OK(t, err)
	example, err := os.ReadFile(testutil.SourcePath("wire/client/example_login_test.go"))
	testutil.OK(t, err)
	_, section, _ := strings.Cut(string(guide), "## Keep logins\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := strings.Split(section, "```go\n")[1:]
	if len(blocks) == 0 {
		t.Fatal("the guide shows no code")
	}
	for _, block := range blocks {
		code, _, _ := strings.Cut(block, "```")
		if !strings.Contains(strings.ReplaceAll(string(example), "\t", ""), strings.ReplaceAll(code, "\t", "")) {
			t.Errorf("the example lacks this code of the guide:\n%s", code)
		}
	}
}

// TestLoginExample follows a user of the example's site through an outage, a logout and an idle timeout.
func TestLoginExample(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var outage atomic.Bool
		b := &browser{t: t, site: newSite(clientOfProxy(t, &outage))}
		b.visit("GET /cart", "", http.StatusUnauthorized)
		b.visit("POST /login", "user=u1&password=wrong", http.StatusUnauthorized)
		b.visit("POST /login", "user=u1&password=example", http.StatusOK)
		b.visit("POST /cart", "item=tea", http.StatusOK)

		outage.Store(true)
		b.visit("GET /cart", "", http.StatusServiceUnavailable)
		b.visit("POST /logout", "", http.StatusServiceUnavailable)
		b.visit("POST /login", "user=u2&password=example", http.StatusServiceUnavailable)
		outage.Store(false)

		for range 2 { // Each visit extends the login.
			synctest.Sleep(idleTimeout * 2 / 3)
			if page := b.visit("GET /cart", "", http.StatusOK); page != "u1 [tea]\n" {
				t.Errorf("got the page %q", page)
			}
		}
		otherTab := *b
		b.visit("POST /logout", "", http.StatusOK)
		otherTab.visit("POST /cart", "item=milk", http.StatusUnauthorized)
		otherTab.visit("POST /logout", "", http.StatusOK)

		b.visit("POST /login", "user=u1&password=example", http.StatusOK)
		synctest.Sleep(idleTimeout + time.Second)
		b.visit("GET /cart", "", http.StatusUnauthorized)
		b.cookie.Value = strings.Repeat("x", 2*wire.MaxKey)
		b.visit("GET /cart", "", http.StatusUnauthorized)
	})
}

func newSite(logins store.Records) http.Handler {
	return site{logins: logins, authenticate: checkPassword}.handler()
}

// A browser sends requests to a site, and keeps the site's cookie.
type browser struct {
	t      *testing.T
	site   http.Handler
	cookie *http.Cookie
}

func (b *browser) visit(request, form string, wantStatus int) (page string) {
	b.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, path, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if b.cookie != nil {
		r.AddCookie(b.cookie)
	}
	w := httptest.NewRecorder()
	b.site.ServeHTTP(w, r)
	if w.Code != wantStatus {
		b.t.Fatalf("%s: got the status %d, want %d", request, w.Code, wantStatus)
	}
	if cookies := w.Result().Cookies(); len(cookies) > 0 {
		b.cookie = cookies[0]
	}
	return w.Body.String()
}

// clientOfProxy returns a client of a proxy, whose server fails all requests while outage is set.
func clientOfProxy(t *testing.T, outage *atomic.Bool) *client.Client {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	node := store.Func(func(ctx context.Context, r *store.Request) store.Result {
		if outage.Load() {
			return store.Result{Err: wire.Disconnected}
		}
		return store.Do(ctx, m, r)
	})
	p, err := proxy.New(proxy.Config{Servers: []proxy.Server{{Name: "node", Dial: dialerFor(t, node)}}})
	testutil.OK(t, err)
	t.Cleanup(func() { p.Close() })
	p.Settle(t.Context())
	c, err := client.New("proxy", client.WithDialer(dialerFor(t, p)))
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// dialerFor starts a server for backend, and returns a function that connects to it.
func dialerFor(t *testing.T, backend store.Store) func(context.Context) (net.Conn, error) {
	s, err := server.New(server.Config{Store: backend})
	testutil.OK(t, err)
	network := testutil.NetworkOf(t)
	l, err := network.Listen("127.0.0.1:0")
	testutil.OK(t, err)
	testutil.Serve(t, l, s)
	return func(ctx context.Context) (net.Conn, error) { return network.Dial(ctx, l.Addr().String()) }
}

// A storeWithoutQuorum blocks each write until its context ends, as an embedded node does in an outage.
type storeWithoutQuorum struct{ store.Records }

func (storeWithoutQuorum) Put(ctx context.Context, _ []byte, _ wire.Record, _ wire.Condition) (uint64, error) {
	<-ctx.Done()
	return 0, wire.Disconnected
}

func TestLoginExampleHasADeadline(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b := &browser{t: t, site: newSite(storeWithoutQuorum{})}
		b.visit("POST /login", "user=u1&password=example", http.StatusServiceUnavailable)
	})
}
