package tlsresume_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire/client/tlsresume"
	"github.com/distcache/distcache/wire/store"
)

func certificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	testutil.OK(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// serve starts an HTTP server on l that responds with the request's protocol version, and returns the server's address.
func serve(t *testing.T, l net.Listener) string {
	t.Helper()
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Proto)
	})}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return l.Addr().String()
}

// A browser is a TLS client that offers the same cached session to every server, as if all servers had the same name.
type browser struct {
	version uint16
	cache   tls.ClientSessionCache
}

func newBrowser(version uint16) *browser { return &browser{version, tls.NewLRUClientSessionCache(1)} }

// visit fetches a page from the given server address. It returns whether the TLS session was resumed, and which HTTP
// version was used.
func (b *browser) visit(t *testing.T, at string) (resumed bool, proto string) {
	t.Helper()
	tr := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{ServerName: "test",
		InsecureSkipVerify: true, MaxVersion: b.version, ClientSessionCache: b.cache}}
	tr.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return testutil.NetworkOf(t).Dial(ctx, address)
	}
	defer tr.CloseIdleConnections()
	resp, err := (&http.Client{Transport: tr, Timeout: testutil.Timeout}).Get("https://" + at)
	testutil.OK(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	testutil.OK(t, err)
	return resp.TLS.DidResume, string(body)
}

var versions = map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13}

func TestKeysAreShared(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		memory := store.NewMemory(0)
		defer memory.Close()
		_, err := tickets.Create(t.Context(), memory, "web", time.Hour, time.Hour)
		testutil.OK(t, err)
		cfg := &tls.Config{Certificates: []tls.Certificate{certificate(t)}, NextProtos: []string{"h2", "http/1.1"}}
		var at []string
		for range 2 {
			keys := tlsresume.Follow(memory, "web", nil)
			defer keys.Close()
			at = append(at, serve(t, keys.Listener(testutil.Listen(t, "tcp"), cfg)))
		}
		for name, version := range versions {
			b := newBrowser(version)
			if resumed, _ := b.visit(t, at[0]); resumed {
				t.Errorf("%s: a new session was resumed", name)
			}
			if resumed, proto := b.visit(t, at[1]); !resumed || proto != "HTTP/2.0" {
				t.Errorf("%s: the other server resumed %v, by %s", name, resumed, proto)
			}
		}
		other := tlsresume.Follow(memory, "there-is-none", nil)
		defer other.Close()
		b := newBrowser(tls.VersionTLS13)
		b.visit(t, at[0])
		if resumed, _ := b.visit(t, serve(t, other.Listener(testutil.Listen(t, "tcp"), cfg))); resumed {
			t.Error("a server with random keys resumed another's session")
		}
	})
}

// A slowStore simulates an unresponsive store. While its hang field is true, Get and Add block until their context is
// done.
type slowStore struct {
	store.Store
	hang atomic.Bool
}

func (s *slowStore) Get(ctx context.Context, id []byte) ([]byte, error) {
	if s.hang.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Store.Get(ctx, id)
}

func (s *slowStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	if s.hang.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.Add(ctx, id, data, timeout)
}

func TestSessionsAreShared(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		memory := store.NewMemory(0)
		defer memory.Close()
		_, err := tickets.Create(t.Context(), memory, "web", time.Hour, time.Hour)
		testutil.OK(t, err)
		keys := tlsresume.Follow(memory, "web", nil)
		defer keys.Close()
		cfg := &tls.Config{Certificates: []tls.Certificate{certificate(t)}}
		s := &slowStore{Store: memory}
		var at []string
		for range 2 {
			sessions := &tlsresume.Sessions{Store: s, Budget: testutil.Timeout, Once: true, Keys: keys}
			at = append(at, serve(t, tls.NewListener(testutil.Listen(t, "tcp"), sessions.Config(cfg))))
		}
		for name, version := range versions {
			b := newBrowser(version)
			b.visit(t, at[0])
			old, _ := b.cache.Get("test")
			if resumed, _ := b.visit(t, at[1]); !resumed {
				t.Errorf("%s: the other server did not resume", name)
			}
			again := newBrowser(version)
			again.cache.Put("test", old)
			if resumed, _ := again.visit(t, at[0]); resumed {
				t.Errorf("%s: a session was resumed twice", name)
			}
		}

		s.hang.Store(true)
		hasty := &tlsresume.Sessions{Store: s, Budget: time.Millisecond, Keys: keys}
		strict := &tlsresume.Sessions{Store: s, Budget: time.Millisecond}
		for name, version := range versions {
			for _, c := range []struct {
				sessions *tlsresume.Sessions
				resumes  bool
			}{{hasty, true}, {strict, false}} {
				there := serve(t, tls.NewListener(testutil.Listen(t, "tcp"), c.sessions.Config(cfg)))
				b := newBrowser(version)
				b.visit(t, there)
				if resumed, _ := b.visit(t, there); resumed != c.resumes {
					t.Errorf("%s: without the store, with keys %v, resumed %v", name, c.sessions.Keys != nil, resumed)
				}
			}
		}
	})
}

// TestFlushRevokesSessions checks the guide's way to revoke the sessions of Go servers.
func TestFlushRevokesSessions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node := testcluster.Start(t, 1).Leader()
		sessions := &tlsresume.Sessions{Store: node.Store, Budget: testutil.Timeout}
		cfg := sessions.Config(&tls.Config{Certificates: []tls.Certificate{certificate(t)}})
		at := serve(t, tls.NewListener(testutil.Listen(t, "tcp"), cfg))
		for name, version := range versions {
			b := newBrowser(version)
			b.visit(t, at)
			before, _ := b.visit(t, at)
			_, err := node.FlushSessions(t.Context())
			testutil.OK(t, err)
			if after, _ := b.visit(t, at); !before || after {
				t.Errorf("%s: resumed before the flush: %t, and after it: %t", name, before, after)
			}
		}
	})
}
