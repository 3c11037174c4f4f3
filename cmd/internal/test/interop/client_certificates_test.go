package interop

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestClientCertificates follows "Servers that require client certificates" in both guides, with one public server and
// two internal ones. Staff must resume on the second internal server, and the public site's visitor must be refused.
// All servers have the same name and certificate, which is the hardest case.
//
// The controls ignore the guides, and must admit the visitor.
func TestClientCertificates(t *testing.T) {
	needs(t, "openssl", "haproxy", "nginx", "apache2", "stunnel")
	t.Parallel()
	makeCertificate(t)
	f := newTestCluster(t, 1, 1)
	f.admin(t, "tickets", "create", "web")
	f.admin(t, "tickets", "create", "staff")
	dir := t.TempDir()
	staff, staffKey := filepath.Join(dir, "staff.pem"), filepath.Join(dir, "staff.key")
	// The certificate is tiny, because it is part of the session, and stunnel shares only sessions up to 512 bytes.
	output(t, "openssl", "req", "-x509", "-config", os.DevNull, "-newkey", "ed25519", "-nodes", "-subj", "/CN=s",
		"-set_serial", "1", "-keyout", staffKey, "-out", staff)

	haproxyRule := "verify required ca-file " + staff
	httpdRule := "\nSSLVerifyClient require\nSSLCACertificateFile " + staff
	stunnelRule := "verifyChain = yes\nCAfile = " + staff
	for name, c := range map[string]struct {
		start siteStarter
		site  string // site is the internal servers' key set or service name. The public server has "web".
		rule  string // rule is the setting that requires a client certificate.
	}{
		"HAProxy":         {ticketSite("haproxy", "tls-ticket-keys KEYS"), "staff", haproxyRule},
		"HAProxy control": {ticketSite("haproxy", "tls-ticket-keys KEYS"), "web", haproxyRule},
		"nginx": {ticketSite("nginx", "listen LISTEN ssl;"), "staff",
			"ssl_verify_client on; ssl_client_certificate " + staff + ";"},
		"Apache with tickets": {ticketSite("Apache httpd", "SSLEngine on"), "staff", httpdRule},
		"Apache with a cache": {httpdCacheSite, "staff", httpdRule},
		"stunnel":             {stunnelSite, "staff", stunnelRule},
		"stunnel control":     {stunnelSite, "web", stunnelRule},
	} {
		t.Run(name, func(t *testing.T) {
			public := c.start(t, f, "web", "")
			first, second := c.start(t, f, c.site, c.rule), c.start(t, f, c.site, c.rule)
			for _, visitor := range browsers {
				visitor.say = "GET / HTTP/1.0\r\nHost: " + host + "\r\n\r\n"
				employee := visitor
				employee.options = slices.Concat(visitor.options, []string{"-cert", staff, "-key", staffKey})
				// One attempt is not enough, because stunnel waits only 5 ms for its cache.
				testutil.Eventually(t, "staff resume with "+visitor.name, func() bool {
					return employee.switchServers(t, first, second) == servedResumed
				})
				if c.site == "web" {
					testutil.Eventually(t, "the visitor is admitted with "+visitor.name, func() bool {
						return visitor.switchServers(t, public, first) == servedResumed
					})
					continue
				}
				for range 5 {
					if got := visitor.switchServers(t, public, first); got != notServed {
						t.Errorf("%s: the visitor was %s", visitor.name, got)
					}
				}
			}
		})
	}
}

// These are the results of requestPage.
const (
	notServed     = "refused"
	servedNew     = "served after a full handshake"
	servedResumed = "served in a resumed session"
)

// requestPage returns how the server has treated a request for a page. The parameters are those of handshake.
func (c client) requestPage(t *testing.T, at, in, out string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	said, _ := c.command(ctx, at, in, out).Output() // The exit status does not say whether a page has arrived.
	testutil.OK(t, ctx.Err())
	switch {
	case !regexp.MustCompile(`HTTP/1\.[01] (20.|404)`).Match(said):
		return notServed
	case bytes.Contains(said, []byte("\nReused, TLS")):
		return servedResumed
	}
	return servedNew
}

// switchServers gets a session from one server, offers it to another, and returns the result of the second request.
func (c client) switchServers(t *testing.T, from, to string) string {
	t.Helper()
	session := filepath.Join(t.TempDir(), "session")
	if got := c.requestPage(t, from, "", session); got != servedNew || !exists(session) {
		t.Fatalf("%s: the first request was %s; it got a session: %t", c.name, got, exists(session))
	}
	return c.requestPage(t, to, session, "")
}

// A siteStarter starts a server of the named site with an additional setting, and returns the server's address.
type siteStarter func(t *testing.T, f *testCluster, site, setting string) string

// ticketSite runs one of serverKinds with the key set that has the site's name. The additional setting follows the text
// anchor in the server's configuration.
func ticketSite(kind, anchor string) siteStarter {
	return func(t *testing.T, f *testCluster, site, setting string) string {
		k := serverKinds[slices.IndexFunc(serverKinds, func(k serverKind) bool { return k.name == kind })]
		k.conf = strings.NewReplacer(anchor, anchor+" "+setting, "DocumentRoot DIR", emptyPages).Replace(k.conf)
		m := &machine{dir: testutil.ShortDir(t)}
		s, flags := m.configureServer(t, k, site)
		m.agent = f.nodes.Proxy("agent", bin, append(flags, "-listen", "UNIX:"+filepath.Join(m.dir, "cache"))...)
		testutil.OK(t, m.agent.Start())
		m.agent.KillOnCleanup(t)
		testutil.Eventually(t, "the keys have arrived", func() bool {
			return strings.Contains(m.agent.Log(), "shared=true")
		})
		return runUntilCleanup(t, &instance{procs.Process{Name: kind, Command: s.Command}, s.at.Address})
	}
}

// emptyPages makes Apache httpd respond with 204 after every successful handshake.
const emptyPages = "LoadModule alias_module modules/mod_alias.so\nRedirect 204 /\n"

func httpdCacheSite(t *testing.T, f *testCluster, _, setting string) string {
	server := configured(t, "apache2", []string{"apache2", "-X", "-f"}, func(dir, listen string) string {
		conf := fmt.Sprintf(httpdConf, dir, listen, certificateFile(), certificateKey(), "redis", f.places[0].redis)
		return conf + emptyPages + setting
	})
	return runUntilCleanup(t, &server)
}

func stunnelSite(t *testing.T, f *testCluster, site, setting string) string {
	backend := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(backend.Close)
	server := configured(t, "stunnel", []string{"stunnel"}, func(_, listen string) string {
		conf := fmt.Sprintf(stunnelConf, listen, backend.Listener.Addr(), certificateFile(), certificateKey(),
			f.places[0].sessiond)
		return strings.Replace(conf, "[interop]", "["+site+"]", 1) + setting
	})
	return runUntilCleanup(t, &server)
}

// runUntilCleanup runs server until the test ends, and returns its address.
func runUntilCleanup(t *testing.T, server *instance) string {
	t.Helper()
	t.Cleanup(func() { instanceGroup{server}.stop(t) })
	startAgain(t, server)
	return server.at
}
