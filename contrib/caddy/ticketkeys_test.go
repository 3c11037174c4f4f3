package caddy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp"
	_ "github.com/caddyserver/caddy/v2/modules/filestorage"
	_ "github.com/caddyserver/caddy/v2/modules/logging"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire/client/tlsresume"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// certificate returns a self-signed certificate for the host name "test", and the certificate and its key in PEM form.
func certificate(t *testing.T) (cert tls.Certificate, certPEM, keyPEM string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"test"},
		NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	testutil.OK(t, err)
	keyDER, err := x509.MarshalECPrivateKey(key)
	testutil.OK(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key},
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}))
}

// configuration returns a Caddy JSON configuration for an HTTPS server. The parameter at is the server's listen
// address, cache is the distcache address, and set is the name of the ticket key set.
func configuration(t *testing.T, dir, at, cache, set, certPEM, keyPEM string) []byte {
	t.Helper()
	type object = map[string]any
	b, err := json.Marshal(object{
		"admin":   object{"disabled": true, "config": object{"persist": false}},
		"storage": object{"module": "file_system", "root": dir},
		"logging": object{"logs": object{"default": object{"writer": object{"output": "discard"}}}},
		"apps": object{
			"http": object{"servers": object{"test": object{
				"listen":                  []string{at},
				"protocols":               []string{"h1"},
				"automatic_https":         object{"disable": true},
				"tls_connection_policies": []object{{}},
				"routes": []object{{"handle": []object{{"handler": "static_response",
					"body": "{http.request.tls.resumed}"}}}},
			}}},
			"tls": object{
				"certificates":    object{"load_pem": []object{{"certificate": certPEM, "key": keyPEM}}},
				"session_tickets": object{"key_source": object{"provider": "distcache", "cache": cache, "set": set}},
			},
		},
	})
	testutil.OK(t, err)
	return b
}

// resumes reports whether a TLS session started with one server (from) can be resumed with another server (to).
func resumes(t *testing.T, from, to string) bool {
	t.Helper()
	cfg := &tls.Config{ServerName: "test", InsecureSkipVerify: true,
		ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	visit := func(at string) string {
		c := http.Client{Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}}
		resp, err := c.Get("https://" + at)
		testutil.OK(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		testutil.OK(t, err)
		return string(body)
	}
	visit(from)
	return visit(to) == "true"
}

func TestCaddyResumes(t *testing.T) {
	dir := testutil.ShortDir(t)
	memory := store.NewMemory(0)
	defer memory.Close()
	_, err := tickets.Create(t.Context(), memory, "web", tickets.MinEvery, time.Minute)
	testutil.OK(t, err)
	socket := "UNIX:" + filepath.Join(dir, "cache")
	l, err := testutil.Address(t, socket).Listen(t.Context())
	testutil.OK(t, err)
	s, err := server.New(server.Config{Store: memory})
	testutil.OK(t, err)
	testutil.Serve(t, l, s)

	// Start a second HTTPS server with the same keys. Like Caddy, it responds "true" if the session was resumed.
	cert, certPEM, keyPEM := certificate(t)
	keys := tlsresume.Follow(memory, "web", nil)
	defer keys.Close()
	other := keys.Listener(testutil.Listen(t, "tcp"), &tls.Config{Certificates: []tls.Certificate{cert}})
	go http.Serve(other, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS.DidResume {
			io.WriteString(w, "true")
		}
	}))
	defer other.Close()

	free := testutil.Listen(t, "tcp")
	at := free.Addr().String()
	free.Close()
	cfg := configuration(t, dir, at, socket, "web", certPEM, keyPEM)
	testutil.OK(t, caddy.Load(cfg, true))
	defer caddy.Stop()
	both := func(when string) {
		t.Helper()
		if !resumes(t, other.Addr().String(), at) {
			t.Errorf("%s Caddy does not resume a session of the other server", when)
		}
		if !resumes(t, at, other.Addr().String()) {
			t.Errorf("%s the other server does not resume a session of Caddy", when)
		}
	}
	both("after the start")

	// Load a configuration that fails because its port is in use. The old configuration and its keys must keep working.
	taken := testutil.Listen(t, "tcp")
	refused := configuration(t, dir, taken.Addr().String(), socket, "web", certPEM, keyPEM)
	if caddy.Load(refused, true) == nil {
		t.Fatal("Caddy loaded a configuration whose port is in use")
	}
	both("after a failed load")
	first := keys.Current()[0]
	testutil.Eventually(t, "another key encrypts", func() bool { return keys.Current()[0] != first })
	testutil.Eventually(t, "Caddy has the new key", func() bool { return resumes(t, at, other.Addr().String()) })
	both("after the keys have changed")

	testutil.OK(t, memory.Close())
	testutil.OK(t, caddy.Load(cfg, true))
	both("after a reload while the cache is down")
}

func TestNoSet(t *testing.T) {
	err := new(TicketKeys).Validate()
	if err == nil || !strings.Contains(err.Error(), "dc_admin tickets create") {
		t.Errorf("Validate without a set name: got %v, want a hint to create a set", err)
	}
}
