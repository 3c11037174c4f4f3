package tlsconf

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestParseIdentity(t *testing.T) {
	id, err := ParseIdentity("distcache://prod/node/n1")
	if err != nil || id != (Identity{"prod", Node, "n1"}) || id.String() != "distcache://prod/node/n1" {
		t.Errorf("ParseIdentity = %v, %v; want distcache://prod/node/n1", id, err)
	}
	for _, s := range []string{"", "distcache://", "distcache://prod/node", "distcache://prod/node/",
		"distcache://prod//n1",
		"distcache:///node/n1", "distcache://prod/root/n1", "distcache://prod/node/n1/x", "distcache://prod/node/n1?x",
		"distcache://prod/node/n1#x", "distcache://u@prod/node/n1", "distcache://prod:1/node/n1",
		"DISTCACHE://prod/node/n1",
		"https://prod/node/n1", "distcache://prod/node/n%31", "distcache://prod/node/n 1", "distcache://prod/node/n1\n",
		"distcache://prod/node/" + strings.Repeat("n", 65)} {
		if id, err := ParseIdentity(s); err == nil {
			t.Errorf("ParseIdentity(%q) = %v, want an error", s, id)
		}
	}
}

func FuzzParseIdentity(f *testing.F) {
	f.Add("distcache://prod/node/n1")
	f.Fuzz(func(t *testing.T, s string) {
		if id, err := ParseIdentity(s); err == nil && (id.String() != s || id.URI().String() != s) {
			t.Errorf("ParseIdentity(%q) = %v, which does not round-trip", s, id)
		}
	})
}

// newCA creates a CA for cluster in a temporary directory, and returns the directory.
func newCA(t testing.TB, cluster string) string {
	t.Helper()
	dir := t.TempDir()
	testutil.OK(t, InitCA(dir, cluster, time.Now().Add(-3*DefaultLife)))
	return dir
}

// issueCert issues a certificate at time now from the CA in dir, and returns the paths of its files.
func issueCert(t testing.TB, dir string, r Request, now time.Time) Files {
	t.Helper()
	at, err := NewCert(dir, r, now)
	testutil.OK(t, err)
	return Dir(at)
}

// newSource issues a certificate at time now and loads it, even if the certificate is not valid at the real time.
func newSource(t testing.TB, dir string, r Request, now time.Time) *Source {
	t.Helper()
	s, err := load(issueCert(t, dir, r, now), slog.New(slog.DiscardHandler), func() time.Time { return now })
	testutil.OK(t, err)
	s.now = time.Now
	return s
}

// exchange connects a client to a server on the test's network, performs the handshake and echoes a short message.
// server and client wrap the two ends of the connection. exchange returns the error seen at each end.
func exchange(t *testing.T, server, client func(net.Conn) net.Conn) (atServer, atClient error) {
	t.Helper()
	l := testutil.Listen(t, "tcp")
	ended := make(chan error, 1)
	go func() {
		nc, err := l.Accept()
		if err != nil {
			ended <- err
			return
		}
		t.Cleanup(func() { nc.Close() })
		defer hangUp(nc) // After a Close, the client's write could fail before the client has read the alert.
		nc.SetDeadline(time.Now().Add(testutil.Timeout))
		c := server(nc)
		if tc, ok := c.(*tls.Conn); ok {
			if err := Handshake(t.Context(), tc); err != nil {
				ended <- err
				return
			}
		}
		b := make([]byte, len(testMessage))
		if _, err = io.ReadFull(c, b); err == nil {
			_, err = c.Write(b)
		}
		ended <- err
	}()
	nc := testutil.Dial(t, "tcp", l.Addr().String())
	c := client(nc)
	if tc, ok := c.(*tls.Conn); ok {
		atClient = Handshake(t.Context(), tc)
	}
	if atClient == nil {
		_, atClient = c.Write([]byte(testMessage))
	}
	if atClient == nil {
		_, atClient = io.ReadFull(c, make([]byte, len(testMessage)))
	}
	nc.Close()
	return <-ended, atClient
}

const testMessage = "hello, you"

// extendChain appends the given number of certificates to the chain that s sends. Each is a copy of der, or of s's own
// certificate if der is nil.
func extendChain(s *Source, more int, der []byte) {
	c := s.current.Load().cert
	if der == nil {
		der = c.Certificate[0]
	}
	for range more {
		c.Certificate = append(c.Certificate, der)
	}
}

// largeKeyCert returns a DER certificate with a 4104-bit RSA key, which exceeds maxRSABits.
func largeKeyCert(t *testing.T) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	c := &x509.Certificate{SerialNumber: big.NewInt(1)}
	n := new(big.Int).SetBit(big.NewInt(1), 4103, 1)
	der, err := x509.CreateCertificate(rand.Reader, c, c, &rsa.PublicKey{N: n, E: 65537}, key)
	testutil.OK(t, err)
	return der
}

// plaintextConn returns c unchanged. It stands for a client or server that does not use TLS.
func plaintextConn(c net.Conn) net.Conn { return c }

// hangUp closes the sending direction of c, like a server that does not understand its client.
func hangUp(c net.Conn) net.Conn {
	_ = c.(interface{ CloseWrite() error }).CloseWrite()
	return c
}

// TestHandshakes checks which combinations of client and server certificates may connect, and that both ends explain a
// refusal in a readable sentence.
func TestHandshakes(t *testing.T) { testutil.Bubble(t, testHandshakes) }

func testHandshakes(t *testing.T) {
	dir, other, second := newCA(t, "prod"), newCA(t, "prod"), newCA(t, "test")
	now := time.Now()
	here := []string{"127.0.0.1", "cache.example"}
	n1 := newSource(t, dir, Request{Role: Node, Name: "n1", Hosts: here}, now)
	n2 := newSource(t, dir, Request{Role: Node, Name: "n2"}, now)
	web := newSource(t, dir, Request{Role: Client, Name: "web1"}, now)
	monitor := newSource(t, dir, Request{Role: Monitor, Name: "m"}, now)
	old := newSource(t, dir, Request{Role: Node, Name: "old", Hosts: here}, now.Add(-2*DefaultLife))
	early := newSource(t, dir, Request{Role: Node, Name: "early", Hosts: here}, now.Add(time.Hour))
	stranger := newSource(t, other, Request{Role: Node, Name: "n1", Hosts: here}, now)
	foreign := newSource(t, second, Request{Role: Node, Name: "n1", Hosts: here}, now)
	foreign.current.Load().pool = n1.current.Load().pool
	elsewhere := newSource(t, dir, Request{Role: Node, Name: "n1", Force: true}, now)
	elsewhere.current.Load().identity.Cluster = "test" // simulate one CA that serves two clusters
	long := newSource(t, dir, Request{Role: Node, Name: "long", Hosts: here}, now)
	extendChain(long, 4, nil)
	large := newSource(t, dir, Request{Role: Node, Name: "large", Hosts: here}, now)
	extendChain(large, 1, largeKeyCert(t))
	none, err := Load(Files{CA: filepath.Join(dir, "ca.pem")}, slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	users := ServerOptions{Roles: []Role{Client, Node, Admin}}
	nodes := ServerOptions{Roles: []Role{Node}}
	server := func(s *Source, o ServerOptions) func(net.Conn) net.Conn {
		return func(c net.Conn) net.Conn { return tls.Server(c, s.Server(o)) }
	}
	client := func(s *Source, o ClientOptions) func(net.Conn) net.Conn {
		return func(c net.Conn) net.Conn { return tls.Client(c, s.Client(o)) }
	}
	host := ClientOptions{Host: "cache.example", Roles: []Role{Node}}
	named := func(name string) ClientOptions { return ClientOptions{Roles: []Role{Node}, Name: name} }
	for _, c := range []struct {
		name           string
		server, client func(net.Conn) net.Conn
		atServer       string // atServer is part of the server's expected error, or empty for success.
		atClient       string
	}{
		{"a client at a server", server(n1, users), client(web, host), "", ""},
		{"by address", server(n1, users), client(web, ClientOptions{Host: "127.0.0.1", Roles: []Role{Node}}), "", ""},
		{"node at node", server(n1, nodes), client(n2, named("n1")), "", ""},
		{"node at any node", server(n1, nodes), client(n2, named("")), "", ""},
		{"TLS 1.2", server(n1, ServerOptions{MinVersion: TLS12, Roles: users.Roles}), func(c net.Conn) net.Conn {
			cfg := web.Client(ClientOptions{MinVersion: TLS12, Host: "cache.example", Roles: []Role{Node}})
			cfg.MaxVersion = TLS12
			return tls.Client(c, cfg)
		}, "", ""},
		{"a server for a list of names", server(n1, ServerOptions{Roles: users.Roles, Names: []string{"web1"}}),
			client(web, host), "", ""},
		{"not on the list", server(n1, ServerOptions{Roles: users.Roles, Names: []string{"web2"}}), client(web, host),
			"distcache://prod/client/web1 has the wrong name: expected web2", "refused our certificate"},
		{"no certificate", server(n1, users), client(none, host), "the peer has no certificate",
			"requires a client certificate"},
		{"wrong role", server(n1, nodes), client(web, named("n1")), "web1 has the wrong role: expected node",
			"refused our certificate"},
		{"not even a monitor", server(n1, users), client(monitor, host), "monitor/m has the wrong role",
			"refused our certificate"},
		{"another CA's client", server(n1, nodes), client(stranger, named("n1")), "refused our certificate",
			"unknown CA"},
		{"another cluster's client", server(n1, nodes), client(foreign, named("n1")), "refused our certificate",
			"another cluster"},
		{"another cluster's client, of the same CA", server(elsewhere, nodes), client(n2, named("n1")),
			"another cluster", "refused our certificate"},
		{"another cluster's server", server(foreign, nodes), client(n2, named("n1")), "refused our certificate",
			"unknown CA"},
		{"another name", server(n1, nodes), client(n2, named("n3")), "refused our certificate",
			"n1 has the wrong name: expected n3"},
		{"a client as a server", server(web, nodes), client(n2, named("web1")), "refused our certificate",
			"wrong role"},
		{"another host", server(n1, users), client(web, ClientOptions{Host: "x.example", Roles: []Role{Node}}),
			"refused our certificate",
			"is not for x.example, but for cache.example, 127.0.0.1"},
		{"an expired client", server(n1, nodes), client(old, named("n1")), "expired on",
			"refused our certificate"},
		{"an expired server", server(old, nodes), client(n2, named("old")), "refused our certificate",
			"expired on"},
		{"client certificate not valid yet", server(n1, nodes), client(early, named("n1")), "not valid before",
			"refused our certificate"},
		{"server certificate not valid yet", server(early, nodes), client(n2, named("early")),
			"refused our certificate",
			"not valid before"},
		{"a client with a long chain", server(n1, nodes), client(long, named("n1")),
			"5 certificates, but the limit is 4",
			"refused our certificate"},
		{"a server with a long chain", server(long, nodes), client(n2, named("long")),
			"refused our certificate",
			"5 certificates, but the limit is 4"},
		{"a client with a large key", server(n1, nodes), client(large, named("n1")), "an RSA key of 4104 bits",
			"refused our certificate"},
		{"plain bytes at a TLS server", server(n1, users), plaintextConn, "does not speak TLS", ""},
		{"TLS at a plain server", hangUp, client(web, host), "", "may not speak TLS"},
		{"too old a version", server(n1, users), func(c net.Conn) net.Conn {
			cfg := web.Client(host)
			cfg.MinVersion, cfg.MaxVersion = TLS12, TLS12
			return tls.Client(c, cfg)
		}, "client offered only unsupported versions", "requires a different TLS version"},
	} {
		atServer, atClient := exchange(t, c.server, c.client)
		for _, e := range []struct {
			at   string
			err  error
			want string
		}{{"server", atServer, c.atServer}, {"client", atClient, c.atClient}} {
			switch {
			case c.name == "plain bytes at a TLS server" && e.at == "client", c.name == "TLS at a plain server" &&
				e.at == "server":
			case e.want == "" && e.err != nil:
				t.Errorf("%s, at the %s: got error %v, want none", c.name, e.at, Explain(e.err))
			case e.want != "" && (e.err == nil || !strings.Contains(Explain(e.err).Error(), e.want)):
				t.Errorf("%s, at the %s: got error %v, want %q", c.name, e.at, Explain(e.err), e.want)
			case e.err != nil && !errors.Is(Explain(e.err), e.err):
				t.Errorf("%s, at the %s: Explain does not wrap the original error %v", c.name, e.at, e.err)
			}
		}
	}
}

// TestLoadRefuses checks that loading unusable certificate files fails with an error that names the file.
func TestLoadRefuses(t *testing.T) {
	dir, other := newCA(t, "prod"), newCA(t, "other")
	now := time.Now()
	good := issueCert(t, dir, Request{Role: Node, Name: "n1"}, now)
	second := issueCert(t, dir, Request{Role: Node, Name: "n2"}, now)
	open := issueCert(t, dir, Request{Role: Node, Name: "open"}, now)
	os.Chmod(open.Key, 0o640)
	for _, c := range []struct {
		name  string
		files Files
		at    time.Time
		want  []string
	}{
		{"no file", Files{Cert: filepath.Join(dir, "none"), Key: good.Key, CA: good.CA}, now, []string{"none"}},
		{"a key without its certificate", Files{Key: good.Key, CA: good.CA}, now, []string{"together"}},
		{"another's key", Files{Cert: good.Cert, Key: second.Key, CA: good.CA}, now, []string{good.Cert, second.Key}},
		{"a key that others can read", open, now, []string{open.Key, "0640", "0600"}},
		{"another CA", Files{Cert: good.Cert, Key: good.Key, CA: filepath.Join(other, "ca.pem")}, now,
			[]string{good.Cert, "not signed by"}},
		{"no CA in it", Files{Cert: good.Cert, Key: good.Key, CA: good.Key}, now, []string{good.Key, "no certificate"}},
		{"expired", good, now.Add(2 * DefaultLife), []string{good.Cert, "expired on"}},
		{"no identity", Files{Cert: filepath.Join(dir, "ca.pem"), Key: filepath.Join(dir, "ca-key.pem"),
			CA: good.CA}, now, []string{"0 URIs"}},
	} {
		_, err := load(c.files, slog.New(slog.DiscardHandler), func() time.Time { return c.at })
		for _, w := range c.want {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%s: got error %v, want %q", c.name, err, w)
			}
		}
	}
}

// TestLoadBeforeTheClockIsSet checks that a certificate loads with a warning on a machine whose clock is still behind,
// and that other problems with the files are detected even then.
func TestLoadBeforeTheClockIsSet(t *testing.T) {
	dir, clock := newCA(t, "prod"), time.Unix(0, 0)
	now := func() time.Time { return clock }
	log := new(testutil.Buffer)
	f := issueCert(t, dir, Request{Role: Node, Name: "n1"}, time.Now())
	s, err := load(f, slog.New(slog.NewTextHandler(log, nil)), now)
	if err != nil || s.Identity().Name != "n1" || !strings.Contains(log.String(), "not valid before") {
		t.Fatalf("got error %v and log %q, want success with a warning", err, log)
	}
	clock = time.Now()
	testutil.OK(t, s.Reload())
	clock = time.Unix(0, 0)
	f.CA = filepath.Join(newCA(t, "other"), "ca.pem")
	_, err = load(f, slog.New(slog.DiscardHandler), now)
	if err == nil || !strings.Contains(err.Error(), "not signed") {
		t.Errorf("with the wrong CA: got %v, want a signature error", err)
	}
}

// TestReload checks that polling picks up a renewed certificate, and that unusable files leave the old certificate in
// use. Unusable files and an approaching expiry must each be logged exactly once. The first failure must not be logged,
// because the files may be in the middle of being replaced.
func TestReload(t *testing.T) {
	dir := newCA(t, "prod")
	now := time.Now()
	log := new(testutil.Buffer)
	f := issueCert(t, dir, Request{Role: Node, Name: "n1"}, now)
	s, err := Load(f, slog.New(slog.NewTextHandler(log, nil)))
	testutil.OK(t, err)
	serial := func() string { return fmt.Sprint(s.current.Load().cert.Leaf.SerialNumber) }
	first := serial()
	s.poll() // the first poll always reloads the files
	before := log.String()
	s.poll()
	if serial() != first || log.String() != before {
		t.Errorf("unchanged files were reloaded: %s", log)
	}
	issueCert(t, dir, Request{Role: Node, Name: "n1", Force: true}, now)
	s.poll()
	second := serial()
	if second == first || !strings.Contains(log.String(), "certificate loaded") {
		t.Errorf("the new certificate is not in use: %s", log)
	}
	testutil.OK(t, os.WriteFile(f.Cert, []byte("rubbish"), 0o644))
	s.poll()
	if strings.Contains(log.String(), "WARN") {
		t.Errorf("got a warning after the first failed reload, want none yet: %s", log)
	}
	for range 3 {
		s.poll()
	}
	if n := strings.Count(log.String(), "WARN"); n != 1 || serial() != second {
		t.Errorf("got %d warnings, want 1 and the old certificate: %s", n, log)
	}
	if err := s.Reload(); err == nil || serial() != second {
		t.Errorf("Reload of invalid files: got %v, want an error and the old certificate", err)
	}
	issueCert(t, dir, Request{Role: Node, Name: "n1", Force: true}, now)
	s.poll()
	if serial() == second {
		t.Errorf("the repaired certificate is not in use: %s", log)
	}
	s.now = func() time.Time { return now.Add(DefaultLife - 3*24*time.Hour - time.Minute) }
	for range 3 {
		s.poll()
	}
	if n := strings.Count(log.String(), "about to expire"); n != 1 || !strings.Contains(log.String(), "days=3") {
		t.Errorf("got %d expiry warnings, want 1 with days=3: %s", n, log)
	}
}

// TestReloadRetriesUnchangedFiles checks that unusable files are retried until they load, even though their content
// does not change, and that the failure is logged only once.
func TestReloadRetriesUnchangedFiles(t *testing.T) {
	dir := newCA(t, "prod")
	now := time.Now()
	request := Request{Role: Node, Name: "n1", Force: true}
	for _, c := range []struct {
		name string
		from time.Time // from is when the new certificate is issued.
		key  os.FileMode
		mend func(*Source, Files) error
	}{
		{"a key with the wrong mode", now, 0o644, func(_ *Source, f Files) error { return os.Chmod(f.Key, 0o600) }},
		{"not valid yet", now.Add(time.Hour), 0o600, func(s *Source, _ Files) error {
			s.now = func() time.Time { return now.Add(time.Hour) }
			return nil
		}},
	} {
		log := new(testutil.Buffer)
		f := issueCert(t, dir, request, now)
		s, err := Load(f, slog.New(slog.NewTextHandler(log, nil)))
		testutil.OK(t, err)
		first := s.current.Load()
		issueCert(t, dir, request, c.from)
		testutil.OK(t, os.Chmod(f.Key, c.key))
		for range 4 {
			s.poll()
		}
		if n := strings.Count(log.String(), "WARN"); n != 1 || s.current.Load() != first {
			t.Errorf("%s: got %d warnings, want 1 and the old certificate: %s", c.name, n, log)
		}
		testutil.OK(t, c.mend(s, f))
		s.poll()
		if s.current.Load() == first {
			t.Errorf("%s: the certificate was not loaded after the problem was fixed: %s", c.name, log)
		}
	}
}

// TestKeyOfAnotherUser checks that a private key must belong to root or to the user that the program will run as, and
// that a renewal preserves the key's owner.
func TestKeyOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change a file's owner: run this test as root")
	}
	const user, stranger = 65534, 65533
	dir := newCA(t, "prod")
	f := issueCert(t, dir, Request{Role: Node, Name: "n1"}, time.Now())
	f.User = user
	for _, owner := range []int{0, user, stranger} {
		testutil.OK(t, os.Chown(f.Key, owner, owner))
		if _, err := Load(f, slog.New(slog.DiscardHandler)); (err == nil) != (owner != stranger) {
			t.Errorf("key owned by user %d: unexpected Load result: %v", owner, err)
		}
	}
	issueCert(t, dir, Request{Role: Node, Name: "n1", Force: true}, time.Now())
	if fi, err := os.Stat(f.Key); err != nil {
		t.Error(err)
	} else if uid, _ := owner(fi); uid != stranger {
		t.Errorf("the renewal changed the key's owner to user %d", uid)
	}
}

// TestReplacedCARefusesOldCertificates checks that after the server's CA is replaced, a client with a certificate from
// the old CA is refused, even if it has connected before and could resume its TLS session.
func TestReplacedCARefusesOldCertificates(t *testing.T) {
	testutil.Bubble(t, testReplacedCARefusesOldCertificates)
}

func testReplacedCARefusesOldCertificates(t *testing.T) {
	dir := newCA(t, "prod")
	now := time.Now()
	f := issueCert(t, dir, Request{Role: Node, Name: "n1"}, now)
	server, err := Load(f, slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	client := newSource(t, dir, Request{Role: Node, Name: "n2"}, now)
	cfg := client.Client(ClientOptions{Roles: []Role{Node}})
	cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	both := func() (error, error) {
		return exchange(t, func(c net.Conn) net.Conn {
			return tls.Server(c,
				server.Server(ServerOptions{Roles: []Role{Node}}))
		},
			func(c net.Conn) net.Conn { return tls.Client(c, cfg) })
	}
	if s, c := both(); s != nil || c != nil {
		t.Fatal(s, c)
	}
	next := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, now)
	for from, to := range map[string]string{next.Cert: f.Cert, next.Key: f.Key, next.CA: f.CA} {
		testutil.OK(t, os.Rename(from, to))
	}
	testutil.OK(t, server.Reload())
	if s, c := both(); s == nil || c == nil {
		t.Errorf("a certificate from the old CA is still accepted: %v, %v", s, c)
	}
}

func TestCA(t *testing.T) {
	dir := newCA(t, "prod")
	for path, mode := range map[string]os.FileMode{"ca-key.pem": 0o600, "ca.pem": 0o644} {
		fi, err := os.Stat(filepath.Join(dir, path))
		if err != nil || fi.Mode() != mode {
			t.Errorf("%s: got mode %v, error %v; want mode %v", path, fi.Mode(), err, mode)
		}
	}
	if err := InitCA(dir, "prod", time.Now()); err == nil {
		t.Error("a CA was overwritten")
	}
	f := issueCert(t, dir, Request{Role: Client, Name: "web1", Hosts: []string{"10.0.0.1", "web1.example"},
		Life: 48 * time.Hour}, time.Now())
	der, err := readPEM(f.Cert, "CERTIFICATE")
	testutil.OK(t, err)
	c, err := x509.ParseCertificate(der)
	testutil.OK(t, err)
	if id, err := IdentityOf(c); err != nil || id.String() != "distcache://prod/client/web1" ||
		strings.Join(hosts(c), ", ") != "web1.example, 10.0.0.1" {
		t.Errorf("got identity %v, hosts %s, error %v; want the requested identity and hosts", id, hosts(c), err)
	}
	for path, mode := range map[string]os.FileMode{filepath.Dir(f.Key): os.ModeDir | 0o700, f.Key: 0o600,
		f.Cert: 0o644} {
		if fi, err := os.Stat(path); err != nil || fi.Mode() != mode {
			t.Errorf("%s: got mode %v, error %v; want mode %v", path, fi.Mode(), err, mode)
		}
	}
	for what, r := range map[string]Request{
		"file already exists": {Role: Client, Name: "web1"},
		"the name must be":    {Role: Client, Name: "../x"},
		"the role must be":    {Role: "root", Name: "x"},
		"a host must be":      {Role: Node, Name: "x", Hosts: []string{"host:1"}},
		"1 hour to 825 days":  {Role: Node, Name: "x", Life: 1000 * 24 * time.Hour},
	} {
		if _, err := NewCert(dir, r, time.Now()); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%+v: got error %v, want %q", r, err, what)
		}
	}
	if _, err := NewCert(t.TempDir(), Request{Role: Node, Name: "x"}, time.Now()); err == nil ||
		!strings.Contains(err.Error(), "there is no CA") {
		t.Errorf("NewCert without a CA: got %v, want an error about the missing CA", err)
	}
}

// TestKeyMode checks that a private key may be group-readable only if root owns it and the process does not run as
// root.
func TestKeyMode(t *testing.T) {
	for _, try := range []struct {
		owner, self int
		want        os.FileMode
	}{{0, 0, 0o600}, {0, 65532, 0o640}, {65532, 65532, 0o600}, {7, 0, 0o600}} {
		if got := maxKeyMode(try.owner, try.self); got != try.want {
			t.Errorf("owner %d, read by %d: got mode %o, want %o", try.owner, try.self, got, try.want)
		}
	}
}
