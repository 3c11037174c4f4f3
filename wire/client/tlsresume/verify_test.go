package tlsresume_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/client/tlsresume"
	"github.com/distcache/distcache/wire/store"
)

// TestResumedClientsAreVerified offers one service's session to services with other rules.
func TestResumedClientsAreVerified(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		memory := store.NewMemory(0)
		defer memory.Close()
		keys := tlsresume.Follow(memory, "web", nil)
		defer keys.Close()
		sessions := &tlsresume.Sessions{Store: memory, Budget: testutil.Timeout}
		perClient := func(c *tls.Config) *tls.Config {
			return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c, nil }}
		}
		for mechanism, share := range map[string]func(*tls.Config) *tls.Config{
			"keys":                keys.Config,
			"sessions":            sessions.Config,
			"keys per client":     func(c *tls.Config) *tls.Config { return keys.Config(perClient(c)) },
			"sessions per client": func(c *tls.Config) *tls.Config { return sessions.Config(perClient(c)) },
		} {
			for name, version := range versions {
				t.Logf("checking %s with %s", mechanism, name)
				checkResumedClients(t, share, version)
				checkRevokedClient(t, share, version)
			}
		}
	})
}

func checkResumedClients(t *testing.T, share func(*tls.Config) *tls.Config, version uint16) {
	identity := []tls.Certificate{certificate(t)}
	leaf, err := x509.ParseCertificate(identity[0].Certificate[0])
	testutil.OK(t, err)
	errRefused := errors.New("refused")
	refuse := func([][]byte, [][]*x509.Certificate) error { return errRefused }
	shop := &tls.Config{Certificates: identity, ClientAuth: tls.RequireAndVerifyClientCert}
	shop.ClientCAs = x509.NewCertPool()
	shop.ClientCAs.AddCert(leaf)
	shop.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
		if len(chains) != 1 || !bytes.Equal(raw[0], leaf.Raw) {
			return errRefused
		}
		return nil
	}
	otherPeers, otherConnections, withoutChains := shop.Clone(), shop.Clone(), shop.Clone()
	otherPeers.VerifyPeerCertificate = refuse
	otherConnections.VerifyConnection = func(tls.ConnectionState) error { return errRefused }
	withoutChains.ClientAuth = tls.RequireAnyClientCert
	public := &tls.Config{Certificates: identity, VerifyPeerCertificate: refuse}

	for name, c := range map[string]struct {
		first, second *tls.Config
		want          error
	}{
		"the same service":              {shop, shop, nil},
		"VerifyPeerCertificate refuses": {shop, otherPeers, errRefused},
		"VerifyConnection refuses":      {shop, otherConnections, errRefused},
		"no chains are verified":        {shop, withoutChains, errRefused},
		"no client authentication":      {public, public, nil},
	} {
		client := &tls.Config{Certificates: identity, ServerName: "test", InsecureSkipVerify: true, MaxVersion: version,
			ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		_, err := handshake(t, client, share(c.first))
		testutil.OK(t, err)
		if resumed, err := handshake(t, client, share(c.second)); !resumed || err != c.want {
			t.Errorf("%s: resumed: %t, error: %v; want true, %v", name, resumed, err, c.want)
		}
	}
}

// checkRevokedClient revokes the certificate of a client's session. With a new certificate, the client may be refused
// only once.
func checkRevokedClient(t *testing.T, share func(*tls.Config) *tls.Config, version uint16) {
	old, renewed := []tls.Certificate{certificate(t)}, []tls.Certificate{certificate(t)}
	before := &tls.Config{Certificates: old, ClientAuth: tls.RequireAnyClientCert}
	after := before.Clone()
	errRevoked := errors.New("revoked")
	after.VerifyPeerCertificate = func(raw [][]byte, _ [][]*x509.Certificate) error {
		if bytes.Equal(raw[0], old[0].Certificate[0]) {
			return errRevoked
		}
		return nil
	}
	for name, c := range map[string]struct {
		identity []tls.Certificate
		want     []error
	}{
		"old":     {old, []error{errRevoked, errRevoked, errRevoked}},
		"renewed": {renewed, []error{errRevoked, nil, nil}},
	} {
		client := &tls.Config{Certificates: old, ServerName: "test", InsecureSkipVerify: true, MaxVersion: version,
			ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		_, err := handshake(t, client, share(before))
		testutil.OK(t, err)
		client.Certificates = c.identity
		for i, want := range c.want {
			if _, err := handshake(t, client, share(after)); err != want {
				t.Errorf("handshake %d with the %s certificate: got %v, want %v", i, name, err, want)
			}
		}
	}
}

// handshake connects a client to a server, and returns the server's result.
func handshake(t *testing.T, client, server *tls.Config) (resumed bool, err error) {
	l := testutil.Listen(t, "tcp")
	defer l.Close()
	dialed := tls.Client(testutil.Dial(t, "tcp", l.Addr().String()), client)
	accepted, err := l.Accept()
	testutil.OK(t, err)
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() { _, _ = io.Copy(io.Discard, dialed) }) // A TLS 1.3 ticket arrives after the handshake.
	c := tls.Server(accepted, server)
	defer c.Close()
	err = c.Handshake()
	return c.ConnectionState().DidResume, err
}
