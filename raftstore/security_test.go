package raftstore_test

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// An authority is a certificate authority that issues certificates for tests.
type authority struct {
	t   testing.TB
	dir string
}

func newAuthority(t testing.TB) authority {
	a := authority{t, t.TempDir()}
	testutil.OK(t, tlsconf.InitCA(a.dir, "test", time.Now()))
	return a
}

func (a authority) issue(role tlsconf.Role, name string) *tlsconf.Source {
	a.t.Helper()
	made, err := tlsconf.NewCert(a.dir, tlsconf.Request{Role: role, Name: name, Force: true}, time.Now())
	testutil.OK(a.t, err)
	s, err := tlsconf.Load(tlsconf.Dir(made), slog.New(slog.DiscardHandler))
	testutil.OK(a.t, err)
	return s
}

// secure issues a certificate for the node configured by cfg, and makes the node use it for mutual TLS with its peers.
func (a authority) secure(cfg *raftstore.Config) {
	cfg.Security = tlsconf.Nodes{Source: a.issue(tlsconf.Node, cfg.Name)}
}

// logTo returns a Config option that writes the node's log messages to log.
func logTo(log *testutil.Buffer) func(*raftstore.Config) {
	return func(cfg *raftstore.Config) { cfg.Logger = slog.New(slog.NewTextHandler(log, nil)) }
}

// TestCertificatesOfAnother checks that Certificates loads only a node certificate that was issued for the given node
// name.
func TestCertificatesOfAnother(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	a.issue(tlsconf.Node, "n1")
	a.issue(tlsconf.Client, "web")
	for _, try := range []struct{ of, name string }{{"n1", "n2"}, {"web", "web"}, {"none", "none"}} {
		if s, err := raftstore.Certificates(t.Context(), filepath.Join(a.dir, try.of), try.name, nil); err == nil {
			t.Errorf("%s has %v", try.name, s)
		}
	}
	_, err := raftstore.Certificates(t.Context(), filepath.Join(a.dir, "n1"), "n1", nil)
	testutil.OK(t, err)
}

// TestJoiningNeedsAGrant checks that a certificate from the cluster's CA is not enough to join: the node's name also
// needs a single-use grant, issued on any member. A current member may rejoin with an empty disk without a new grant.
func TestJoiningNeedsAGrant(t *testing.T) { testutil.Bubble(t, testJoiningNeedsAGrant) }

func testJoiningNeedsAGrant(t *testing.T) {
	a := newAuthority(t)
	c := testcluster.Start(t, 3, a.secure)
	for i := range 5 {
		add(t, c.Leader().Store, i)
	}
	join := func(cfg *raftstore.Config) { cfg.Join = []string{c.Nodes["n1"].Config.Peer} }
	n4 := startNode(t, c, "n4", a.secure, join)
	refused := func() bool {
		return strings.Contains(n4.Status().Reason,
			`n4 may not join: it is not a member and has no grant: run "dc_admin grant n4" on a member`)
	}
	testutil.Eventually(t, "n4 is refused", refused)
	testutil.OK(t, c.Followers()[0].Grant("n4"))
	c.Leader().Voters("n1", "n2", "n3", "n4")
	wantSession(t, n4.Store, 3)
	// Simulate the loss of n4's disk.
	n4.Stop()
	wipe(t, n4, c.Nodes["n1"])
	n4.Start()
	testutil.Eventually(t, "n4 is a voter again", func() bool { return n4.Status().Voter })
	// A grant is valid for only one join, so n4 must be refused after it has left.
	testutil.OK(t, n4.Leave(ctxFor(t, requestTimeout), nil))
	n4.Stop()
	wipe(t, n4, c.Nodes["n1"])
	n4.Start()
	testutil.Eventually(t, "n4 is refused again", refused)
}

// TestStrangersAtThePeerPort checks that the peer port sends no response to a client without a matching node
// certificate from the cluster's CA, and that the node logs the reason for each refusal.
func TestStrangersAtThePeerPort(t *testing.T) { testutil.Bubble(t, testStrangersAtThePeerPort) }

func testStrangersAtThePeerPort(t *testing.T) {
	a, other := newAuthority(t), newAuthority(t)
	log := new(testutil.Buffer)
	c := testcluster.Start(t, 3, a.secure, logTo(log))
	n1 := c.Nodes["n1"]
	hello := []byte("p\x0bx1/00000001\x00")
	hello = wire.AppendMessage(hello, &wire.Message{Op: wire.ClassPeer.Op(6), Payload: []byte("{}")})
	secured := func(s *tlsconf.Source) func(net.Conn) net.Conn {
		return func(c net.Conn) net.Conn {
			return tls.Client(c, s.Client(tlsconf.ClientOptions{Roles: tlsconf.Roles}))
		}
	}
	blind := func(s *tlsconf.Source) func(net.Conn) net.Conn {
		return func(c net.Conn) net.Conn {
			cfg := s.Client(tlsconf.ClientOptions{Roles: tlsconf.Roles})
			cfg.VerifyConnection = nil
			return tls.Client(c, cfg)
		}
	}
	for _, s := range []struct {
		name string
		wrap func(net.Conn) net.Conn
		said string
	}{
		{"without TLS", func(c net.Conn) net.Conn { return c }, "does not speak TLS"},
		{"without a certificate", func(c net.Conn) net.Conn {
			return tls.Client(c, &tls.Config{InsecureSkipVerify: true})
		}, "has no certificate"},
		{"with a client's certificate", secured(a.issue(tlsconf.Client, "x1")),
			"client/x1 has the wrong role: expected node"},
		{"with an admin's certificate", secured(a.issue(tlsconf.Admin, "x1")),
			"admin/x1 has the wrong role: expected node"},
		{"with another cluster's certificate", blind(other.issue(tlsconf.Node, "n2")), "unknown CA"},
		{"with another node's name", secured(a.issue(tlsconf.Node, "n2")), "certificate belongs to another node"},
	} {
		nc, err := testutil.NetworkOf(t).Dial(t.Context(), n1.Config.Peer)
		testutil.OK(t, err)
		nc.SetDeadline(time.Now().Add(requestTimeout))
		w := s.wrap(nc)
		w.Write(hello)
		got, _ := io.ReadAll(w)
		nc.Close()
		if len(got) > 0 {
			t.Errorf("%s: got a response of %d bytes: %.200q", s.name, len(got), got)
		}
		testutil.Eventually(t, s.name+": the log says "+s.said, func() bool {
			return strings.Contains(log.String(), s.said)
		})
	}
	add(t, n1.Store, 1)
}

// TestMemberCannotImpersonateAnother checks that a member cannot use its own certificate to send peer requests or Raft
// requests under another member's ID.
func TestMemberCannotImpersonateAnother(t *testing.T) {
	testutil.Bubble(t, testMemberCannotImpersonateAnother)
}

func testMemberCannotImpersonateAnother(t *testing.T) {
	a := newAuthority(t)
	log := new(testutil.Buffer)
	c := testcluster.Start(t, 3, a.secure, logTo(log))
	n1, n2, n3 := c.Nodes["n1"], c.Nodes["n2"], c.Nodes["n3"]
	as := func(name string, greeting string) error {
		nc, err := testutil.NetworkOf(t).Dial(t.Context(), n1.Config.Peer)
		testutil.OK(t, err)
		defer nc.Close()
		nc.SetDeadline(time.Now().Add(requestTimeout))
		own := a.issue(tlsconf.Node, name)
		w := tls.Client(nc, own.Client(tlsconf.ClientOptions{Roles: []tlsconf.Role{tlsconf.Node}}))
		if _, err := w.Write([]byte(greeting)); err != nil {
			return err
		}
		_, err = io.ReadFull(w, make([]byte, 1))
		return err
	}
	str := func(s string) string { return string(rune(len(s))) + s }
	for kind, greeting := range map[string]string{
		"requests": "p" + str(n3.ID()) + str(n1.ID()),
		"Raft":     "R" + str(n3.ID()) + str("127.0.0.1:1") + str(n1.ID()),
	} {
		err := as("n2", greeting)
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s as n3, with the certificate of n2: %v", kind, err)
		}
	}
	if !strings.Contains(log.String(), "certificate belongs to another node") {
		t.Errorf("the log lacks the refusal: %s", log)
	}
	add(t, n2.Store, 1)
	c.Agree()
}
