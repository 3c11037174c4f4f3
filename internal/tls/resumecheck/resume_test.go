package resumecheck

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// serve runs a TLS server that encrypts session tickets with key, or issues no tickets if key is nil. The optional
// callback can modify the server's configuration.
func serve(t *testing.T, key *[32]byte, change func(*tls.Config)) *Server {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	testutil.OK(t, err)
	cfg := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		SessionTicketsDisabled: key == nil}
	if key != nil {
		cfg.SetSessionTicketKeys([][32]byte{*key})
	}
	if change != nil {
		change(cfg)
	}
	l := tls.NewListener(testutil.Listen(t, "tcp"), cfg)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				if _, err := c.Read(make([]byte, 100)); err == nil {
					_, _ = c.Write([]byte("HTTP/1.0 200 OK\r\n\r\n"))
				}
			}()
		}
	}()
	return &Server{Address: l.Addr().String(), Name: "test"}
}

func resumptionCauses(t *testing.T, servers ...*Server) map[Kind][]string {
	t.Helper()
	results, err := CheckAll(t.Context(), servers)
	testutil.OK(t, err)
	said := map[Kind][]string{}
	for _, r := range results {
		if r.Resumed {
			r.Cause = "yes"
		}
		said[r.Kind] = append(said[r.Kind], r.Cause)
	}
	return said
}

func TestTickets(t *testing.T) { testutil.Bubble(t, testTickets) }

func testTickets(t *testing.T) {
	one, other := [32]byte{1}, [32]byte{2}
	a := serve(t, &one, nil)
	const notShared = "yes " + ProbablyNotShared + " " + ProbablyNotShared + " yes"
	for name, c := range map[string]struct {
		b    *Server
		kind Kind
		want string
	}{
		"shared, 1.2":     {serve(t, &one, nil), Ticket12, "yes yes yes yes"},
		"shared, 1.3":     {serve(t, &one, nil), Ticket13, "yes yes yes yes"},
		"not shared, 1.2": {serve(t, &other, nil), Ticket12, notShared},
		"not shared, 1.3": {serve(t, &other, nil), Ticket13, notShared},
		"off":             {serve(t, nil, nil), Ticket12, "yes " + TicketsOff + " " + TicketsOff + " " + TicketsOff},
		"no ids":          {serve(t, &one, nil), ID12, strings.TrimSpace(strings.Repeat(NoIDs+" ", 4))},
	} {
		if got := strings.Join(resumptionCauses(t, a, c.b)[c.kind], " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	old := serve(t, &one, func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 })
	if got := resumptionCauses(t, old)[Ticket13]; len(got) != 1 || !strings.HasPrefix(got[0], "no handshake: ") {
		t.Errorf("a server without TLS 1.3: got %q, want a handshake failure", got)
	}
	byName := serve(t, &one, func(c *tls.Config) {
		c.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			if h.ServerName == "" {
				return nil, errors.New("no name")
			}
			return nil, nil
		}
	})
	byName.Name = ""
	if got := resumptionCauses(t, byName)[Ticket13]; len(got) != 1 || !strings.Contains(got[0], "-resume-name") {
		t.Errorf("without a server name: got %q, want a hint about -resume-name", got)
	}
}

// TestOneVersion checks that AllResume ignores a TLS version that no server supports, but not a version that only some
// servers support.
func TestOneVersion(t *testing.T) { testutil.Bubble(t, testOneVersion) }

func testOneVersion(t *testing.T) {
	one, other := [32]byte{1}, [32]byte{2}
	for name, limit := range map[string]func(*tls.Config){
		"1.2": func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 },
		"1.3": func(c *tls.Config) { c.MinVersion = tls.VersionTLS13 },
	} {
		a := serve(t, &one, limit)
		for key, want := range map[*[32]byte]bool{&one: true, &other: false} {
			results, err := CheckAll(t.Context(), []*Server{a, serve(t, key, limit)})
			testutil.OK(t, err)
			if got := AllResume(results); got != want {
				t.Errorf("TLS %s only: got %v, want %v: %+v", name, got, want, results)
			}
		}
	}
	both := []*Server{serve(t, &one, nil), serve(t, &one, func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 })}
	results, err := CheckAll(t.Context(), both)
	testutil.OK(t, err)
	if AllResume(results) {
		t.Error("AllResume = true, but one of the servers does not support TLS 1.3")
	}
}

// TestOfferedID checks that withID inserts a session ID into Go's ClientHello, and that a TLS server can still parse
// the message.
func TestOfferedID(t *testing.T) { testutil.Bubble(t, testOfferedID) }

func testOfferedID(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	r := &recordingConn{Conn: client}
	go tls.Client(r, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}).Handshake()
	var hello [5]byte
	_, err := server.Read(hello[:])
	testutil.OK(t, err)
	server.Close()
	id := []byte("an id of thirty-two bytes, as is")
	record, err := withID(r.clientHello(), id)
	testutil.OK(t, err)
	if got := helloID(record[recordHeader:]); string(got) != string(id) {
		t.Errorf("the ClientHello offers session ID %q, want %q", got, id)
	}
	seen := make(chan int, 1)
	c, s := net.Pipe()
	go func() {
		_ = tls.Server(s, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			seen <- len(h.CipherSuites)
			return nil, errHello
		}}).Handshake()
		s.Close()
	}()
	go c.Read(make([]byte, 100))
	_, _ = c.Write(record)
	select {
	case n := <-seen:
		if n == 0 {
			t.Error("the cipher suites after the session ID were lost")
		}
	case <-time.After(testutil.Timeout):
		t.Error("the server could not parse the ClientHello")
	}
}

func TestDamagedHello(t *testing.T) {
	for n := range sessionIDOffset + 10 {
		b := make([]byte, n)
		if n > sessionIDOffset {
			b[sessionIDOffset] = 200
		}
		if _, err := withID(b, nil); err != errHello || helloID(b) != nil {
			t.Errorf("ClientHello of %d bytes: got %v, want errHello and no session ID", n, err)
		}
	}
}

// TestStoredLate checks that Resumes retries, so that it succeeds with a server that stores a session only after the
// handshake.
func TestStoredLate(t *testing.T) { testutil.Bubble(t, testStoredLate) }

func testStoredLate(t *testing.T) {
	l := testutil.Listen(t, "tcp")
	t.Cleanup(func() { l.Close() })
	offered := bytes.Repeat([]byte{7}, 32)
	go func() {
		for known := false; ; known = true {
			c, err := l.Accept()
			if err != nil {
				return
			}
			id, next := bytes.Repeat([]byte{8}, 32), []byte{typeHandshake, 3, 3, 0, 4, typeCertificate, 0, 0, 0}
			if known {
				// The bytes are a TLS ChangeCipherSpec record, which signals that the session was resumed.
				id, next = offered, []byte{20, 3, 3, 0, 1, 1}
			}
			hello := append(append(append([]byte{typeServerHello, 0, 0, 70, 3, 3}, make([]byte, 32)...), 32), id...)
			hello = append(hello, 0xc0, 0x2f, 0)
			_, _ = c.Read(make([]byte, 4096))
			_, _ = c.Write(append(append([]byte{typeHandshake, 3, 3, 0, byte(len(hello))}, hello...), next...))
			c.Close()
		}
	}()
	x := &Session{kind: ID12, id: offered, hello: append(make([]byte, sessionIDOffset), 0, 0, 0)}
	resumed, err := Resumes(t.Context(), &Server{resolved: l.Addr().String()}, x)
	if !resumed || err != nil {
		t.Errorf("Resumes = %v, %v; want true, nil", resumed, err)
	}
}

// withCache makes a server keep its TLS 1.3 sessions in cache, and issue only their IDs as tickets.
func withCache(cache *sync.Map) func(*tls.Config) {
	return func(c *tls.Config) {
		c.MinVersion = tls.VersionTLS13
		c.WrapSession = func(_ tls.ConnectionState, s *tls.SessionState) ([]byte, error) {
			id := (rand.Text() + rand.Text())[:32]
			cache.Store(id, s)
			return []byte(id), nil
		}
		c.UnwrapSession = func(id []byte, _ tls.ConnectionState) (*tls.SessionState, error) {
			found, _ := cache.Load(string(id))
			s, _ := found.(*tls.SessionState)
			return s, nil
		}
	}
}

func TestSessionCacheWithTLS13(t *testing.T) { testutil.Bubble(t, testSessionCacheWithTLS13) }

func testSessionCacheWithTLS13(t *testing.T) {
	var shared, separate sync.Map
	key := &[32]byte{1}
	for name, c := range map[string]struct {
		second func(*tls.Config)
		want   []string
	}{
		"shared":   {withCache(&shared), []string{"yes", "yes", "yes", "yes"}},
		"separate": {withCache(&separate), []string{"yes", IDsNotShared, IDsNotShared, "yes"}},
		"tickets":  {nil, []string{"yes", IDsNotShared, TicketsOff, "yes"}},
	} {
		got := resumptionCauses(t, serve(t, key, withCache(&shared)), serve(t, key, c.second))[Ticket13]
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// roundRobin makes a server use the next of caches for each connection. A nil cache fails the handshake.
func roundRobin(caches ...*sync.Map) func(*tls.Config) {
	var connections atomic.Int32
	return func(c *tls.Config) {
		c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			cache := caches[int(connections.Add(1)-1)%len(caches)]
			if cache == nil {
				return nil, errors.New("this backend is broken")
			}
			backend := c.Clone()
			withCache(cache)(backend)
			return backend, nil
		}
	}
}

func TestLoadBalancer(t *testing.T) { testutil.Bubble(t, testLoadBalancer) }

func testLoadBalancer(t *testing.T) {
	a, b := new(sync.Map), new(sync.Map)
	for name, c := range map[string]struct {
		caches []*sync.Map
		cause  string
	}{
		"shared":                     {[]*sync.Map{a, a}, ""},
		"separate":                   {[]*sync.Map{a, b}, OwnNotResumed},
		"only the first offer fails": {[]*sync.Map{a, b, a, a}, ""},
		"the second handshake fails": {[]*sync.Map{a, b, nil}, "no handshake"},
	} {
		s := serve(t, &[32]byte{1}, roundRobin(c.caches...))
		r, err := checkPair(t.Context(), Ticket13, s, s)
		testutil.OK(t, err)
		if r.Resumed != (c.cause == "") || !strings.HasPrefix(r.Cause, c.cause) || !r.began {
			t.Errorf("%s: got %+v, want the cause %q", name, r, c.cause)
		}
	}
}

func TestAllResume(t *testing.T) {
	// Each case says which sessions are resumed by TLS 1.2 ID, by TLS 1.2 ticket and in TLS 1.3. "off" means that no
	// server supports the TLS version.
	for farm, want := range map[string]bool{
		"own all all": true, "all none all": true, "off off all": true, "all none off": true, "all none none": true,
		"all own all": false, "own none all": false, "all none own": false, "off off own": false,
		"off off none": false, "off off off": false, "none all none": false,
	} {
		var results []Result
		for i, resumed := range strings.Fields(farm) {
			other := Result{Kind: Kinds[i], began: resumed != "off", Resumed: resumed == "all"}
			own := other
			own.Resumed = other.Resumed || resumed == "own"
			results = append(results, own, other)
		}
		if got := AllResume(results); got != want {
			t.Errorf("%s: got %t, want %t", farm, got, want)
		}
	}
}
