package tlsconf

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// reissue replaces the certificate in f by an edited copy, signed by the CA in dir.
func reissue(t *testing.T, dir string, f Files, edit func(*x509.Certificate)) {
	t.Helper()
	parent, key, err := readCA(dir)
	testutil.OK(t, err)
	pair, err := f.loadKeyPair(func(warning string) { t.Error(warning) })
	testutil.OK(t, err)
	edit(pair.Leaf)
	der, err := x509.CreateCertificate(rand.Reader, pair.Leaf, parent, pair.Leaf.PublicKey, key)
	testutil.OK(t, err)
	testutil.OK(t, writePEM(f.Cert, "CERTIFICATE", der, 0o644, true))
}

func TestLockoutIsRefused(t *testing.T) {
	dir := newCA(t, "prod")
	node := func(s *Source) error { return Nodes{Source: s}.Check("n1") }
	serve, connect := (*Source).CanServe, (*Source).CanConnect
	only := func(use x509.ExtKeyUsage) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{use} }
	}
	as := func(id Identity) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.URIs[0] = id.URI() }
	}
	for name, c := range map[string]struct {
		use     func(*Source) error
		edit    func(*x509.Certificate)
		want    string // want is part of the expected error, or empty if the certificate is accepted.
		atStart bool   // atStart is set if the certificate is also refused at startup.
	}{
		"node, server only":   {node, only(x509.ExtKeyUsageServerAuth), "clientAuth", true},
		"node, client only":   {node, only(x509.ExtKeyUsageClientAuth), "serverAuth", true},
		"node, any usage":     {node, only(x509.ExtKeyUsageAny), "", false},
		"node, other name":    {node, as(Identity{"prod", Node, "n2"}), "is called n1", true},
		"node, other role":    {node, as(Identity{"prod", Client, "n1"}), "role node", true},
		"node, other cluster": {node, as(Identity{"test", Node, "n1"}), "cluster test", false},
		"proxy, server only":  {connect, only(x509.ExtKeyUsageServerAuth), "clientAuth", true},
		"proxy, client only":  {connect, only(x509.ExtKeyUsageClientAuth), "", false},
		"proxy, monitor":      {connect, as(Identity{"prod", Monitor, "n1"}), "role monitor", false},
		"server, client only": {serve, only(x509.ExtKeyUsageClientAuth), "serverAuth", true},
		"server, admin":       {serve, as(Identity{"prod", Admin, "n1"}), "clients refuse", false},
		"server, host lost":   {serve, func(c *x509.Certificate) { c.IPAddresses = nil }, "for 10.0.0.1", false},
		"server, wildcard":    {serve, func(c *x509.Certificate) { c.DNSNames[0] = "*.example" }, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			request := Request{Role: Node, Name: "n1", Hosts: []string{"n1.example", "10.0.0.1"}, Force: true}
			s := newSource(t, dir, request, time.Now())
			testutil.OK(t, c.use(s))
			before := s.current.Load()
			reissue(t, dir, s.files, c.edit)
			s.poll()
			s.poll()
			if kept := s.current.Load() == before; kept != (c.want != "") ||
				!strings.Contains(s.ReloadError(), c.want) {
				t.Errorf("old certificate kept: %v, error %q, want %q", kept, s.ReloadError(), c.want)
			}
			fresh, err := Load(s.files, s.log)
			testutil.OK(t, err)
			if err := c.use(fresh); (err != nil) != c.atStart {
				t.Errorf("at startup: got error %v, want an error: %v", err, c.atStart)
			}
			issueCert(t, dir, request, time.Now())
			s.poll()
			if why := s.ReloadError(); why != "" {
				t.Errorf("reload failed after a correct renewal: %s", why)
			}
		})
	}
}

func TestExpiredCertificateMayLoseHosts(t *testing.T) {
	dir := newCA(t, "prod")
	s := newSource(t, dir, Request{Role: Node, Name: "n1", Hosts: []string{"a", "b"}}, time.Now().Add(-2*DefaultLife))
	testutil.OK(t, s.CanServe())
	issueCert(t, dir, Request{Role: Node, Name: "n1", Hosts: []string{"a"}, Force: true}, time.Now())
	testutil.OK(t, s.Reload())
}

func TestCheckHost(t *testing.T) {
	dir := newCA(t, "prod")
	for _, c := range []struct {
		hosts, listener string
		ok              bool
	}{
		{"", "", false}, {"a", "", true}, {"a", "a", true}, {"a", "b", false}, {"a", "10.0.0.1", true},
		{"10.0.0.1", "10.0.0.1", true}, {"10.0.0.1", "10.0.0.2", false}, {"10.0.0.1", "a", true},
	} {
		s := newSource(t, dir, Request{Role: Node, Name: "n1", Hosts: strings.Fields(c.hosts), Force: true}, time.Now())
		if err := s.CheckHost(c.listener); (err == nil) != c.ok {
			t.Errorf("%+v: unexpected CheckHost result: %v", c, err)
		}
	}
}

func TestExpiredCAIssuesNothing(t *testing.T) {
	_, err := NewCert(newCA(t, "prod"), Request{Role: Client, Name: "web"}, time.Now().Add(caLifetime))
	if err == nil || !strings.Contains(err.Error(), "expired on") {
		t.Errorf("got %v, want an error about the expired CA", err)
	}
}

// A closeRecorder is a net.Conn that records whether Close was called.
type closeRecorder struct {
	net.Conn
	closed bool
}

func (c *closeRecorder) Close() error {
	c.closed = true
	return c.Conn.Close()
}

// connectNodes performs a node-to-node TLS handshake over a pipe. It returns the TLS connections and the connections
// beneath them. In both arrays, the server's end comes first.
func connectNodes(t *testing.T, server, client *Source) (secured [2]net.Conn, raw [2]*closeRecorder) {
	t.Helper()
	a, b := net.Pipe()
	t.Cleanup(func() { a.Close() })
	raw = [2]*closeRecorder{{Conn: a}, {Conn: b}}
	accepted := make(chan error, 1)
	go func() {
		var err error
		secured[0], _, err = Nodes{Source: server}.Server(t.Context(), raw[0])
		accepted <- err
	}()
	dialed, _, err := Nodes{Source: client}.Client(t.Context(), raw[1], "")
	testutil.OK(t, errors.Join(err, <-accepted))
	secured[1] = dialed
	return secured, raw
}

// TestReplacedCAClosesConnections checks that both a client and a server keep a connection open while ca.pem contains
// the peer's CA, and close it when that CA is removed.
func TestReplacedCAClosesConnections(t *testing.T) {
	for end, name := range []string{"server", "client"} {
		t.Run(name, func(t *testing.T) {
			old, now := newCA(t, "prod"), time.Now()
			ends := []*Source{newSource(t, old, Request{Role: Node, Name: "n1"}, now),
				newSource(t, old, Request{Role: Node, Name: "n2"}, now)}
			secured, raw := connectNodes(t, ends[0], ends[1])
			runtime.GC() // garbage collection must not unregister connections that are still open

			s := ends[end]
			next := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: s.Identity().Name}, now)
			oldCA, err := os.ReadFile(s.files.CA)
			testutil.OK(t, err)
			newCA, err := os.ReadFile(next.CA)
			testutil.OK(t, errors.Join(err, os.Rename(next.Cert, s.files.Cert), os.Rename(next.Key, s.files.Key)))
			testutil.OK(t, errors.Join(os.WriteFile(s.files.CA, append(oldCA, newCA...), 0o644), s.Reload()))
			if raw[end].closed {
				t.Fatal("closed while both CAs are trusted")
			}
			testutil.OK(t, errors.Join(os.WriteFile(s.files.CA, newCA, 0o644), s.Reload()))
			if !raw[end].closed {
				t.Fatal("still open after the peer's CA was removed")
			}
			if _, err := io.ReadFull(secured[1-end], make([]byte, 1)); err == nil {
				t.Error("the peer can still read")
			}
			runtime.KeepAlive(secured)
		})
	}
}

func TestClosedConnectionsAreUntracked(t *testing.T) {
	testutil.LargeButRaced(t)
	s := newSource(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	connectNodes(t, s, s)
	testutil.Eventually(t, "no connection is tracked", func() bool {
		runtime.GC()
		return len(s.conns.list()) == 0
	})
}

func TestExpiryWarningFollowsLifetime(t *testing.T) {
	const day = 24 * time.Hour
	dir, now := newCA(t, "prod"), time.Now()
	for _, c := range []struct {
		life, left time.Duration
		warns      bool
	}{
		{6 * day, 6 * day, false}, {6 * day, 2 * day, false}, {6 * day, day, true},
		{365 * day, 15 * day, false}, {365 * day, 13 * day, true},
	} {
		s := newSource(t, dir, Request{Role: Node, Name: "n1", Life: c.life, Force: true}, now)
		log := new(testutil.Buffer)
		s.log, s.now = slog.New(slog.NewTextHandler(log, nil)), func() time.Time { return now.Add(c.life - c.left) }
		s.poll()
		if strings.Contains(log.String(), "about to expire") != c.warns {
			t.Errorf("%+v: expiry warning is missing or unexpected; log: %s", c, log)
		}
	}
}
