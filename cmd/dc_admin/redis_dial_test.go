package main

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// serveRedisTLS starts a server with a CA of its own and a certificate for host. It returns the server's address, and a
// directory with a client's certificates.
func serveRedisTLS(t *testing.T, host string, clientAuth tls.ClientAuthType) (address, certs string) {
	return serveRedisAs(t, tlsconf.Request{Role: tlsconf.Node, Name: "server", Hosts: []string{host}}, clientAuth)
}

// serveRedisAs is like serveRedisTLS, but takes the request for the server's certificate.
func serveRedisAs(t *testing.T, request tlsconf.Request, clientAuth tls.ClientAuthType) (address, certs string) {
	ca := t.TempDir()
	mustRun(t, "certs", "init", ca)
	dir, err := tlsconf.NewCert(ca, request, time.Now())
	testutil.OK(t, err)
	mustRun(t, "certs", "new", ca, "admin", "copier")
	settings, err := loadRedisCerts(tlsconf.Dir(dir), func(warning string) { t.Error(warning) })
	testutil.OK(t, err)
	settings.ClientCAs = settings.RootCAs
	settings.ClientAuth = clientAuth

	records := store.NewMemory(10)
	t.Cleanup(func() { records.Close() })
	server, err := resp.New(resp.Config{Store: records})
	testutil.OK(t, err)
	listener := testutil.Listen(t, "tcp")
	testutil.Serve(t, tls.NewListener(listener, settings), server)
	return "TLS:" + listener.Addr().String(), filepath.Join(ca, "copier")
}

func TestRedisClientCertificates(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ours, ourCerts := serveRedisTLS(t, "127.0.0.1", tls.RequireAndVerifyClientCert)
		redis, redisCerts := serveRedisTLS(t, "127.0.0.1", tls.RequireAndVerifyClientCert)
		mustRun(t, "redis", "compare", redis, ours, "-certs", ourCerts, "-source-certs", redisCerts)
		mustRun(t, "redis", "compare", ours, redis, "-certs", ourCerts, "-target-certs", redisCerts)

		testutil.OK(t, os.Remove(tlsconf.Dir(redisCerts).Cert))
		expectRedisFailure(t, "-source-certs for Redis", "compare", redis, ours, "-certs", ourCerts,
			"-source-certs", redisCerts)
	})
}

func TestRedisServersAreVerified(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		plain := serveRedis(t, 1, "")
		redis, redisCerts := serveRedisTLS(t, "127.0.0.1", tls.NoClientCert)
		misnamed, otherCerts := serveRedisTLS(t, "other.example", tls.NoClientCert)
		for _, at := range []string{redis, misnamed} {
			expectRedisFailure(t, "cannot connect to the source", "compare", at, plain, "-certs", otherCerts)
			expectRedisFailure(t, "cannot connect to the source", "compare", at, plain, "-source-certs", otherCerts)
			expectRedisFailure(t, "cannot connect to the target", "compare", plain, at, "-target-certs", otherCerts)
		}
		expectRedisFailure(t, "TLS:HOST:PORT", "compare", redis, plain, "-target-certs", redisCerts)
		testutil.OK(t, os.Remove(tlsconf.Dir(otherCerts).Key))
		for _, dir := range []string{t.TempDir(), t.TempDir() + "/missing", otherCerts} {
			said := expectRedisFailure(t, "--cacert", "compare", redis, plain, "-source-certs", dir)
			if strings.Contains(said, "certs new") {
				t.Errorf("the advice is about distcache's CA: %s", said)
			}
		}

		testutil.OK(t, os.Remove(tlsconf.Dir(redisCerts).Cert))
		mustRun(t, "redis", "compare", redis, plain, "-source-certs", redisCerts)
	})
}

func TestRedisCertificateWithoutHost(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		plain := serveRedis(t, 1, "")
		redis, certs := serveRedisAs(t, tlsconf.Request{Role: tlsconf.Node, Name: "server"}, tls.NoClientCert)
		mustRun(t, "redis", "compare", redis, plain, "-source-certs", certs)
		mustRun(t, "redis", "compare", plain, redis, "-target-certs", certs)

		web, otherCerts := serveRedisAs(t, tlsconf.Request{Role: tlsconf.Client, Name: "web1"}, tls.NoClientCert)
		const refused = "cannot connect to the source"
		expectRedisFailure(t, refused, "compare", redis, plain)
		expectRedisFailure(t, refused, "compare", redis, plain, "-certs", certs)
		expectRedisFailure(t, refused, "compare", redis, plain, "-source-certs", otherCerts)
		expectRedisFailure(t, refused, "compare", web, plain, "-source-certs", otherCerts)
	})
}
