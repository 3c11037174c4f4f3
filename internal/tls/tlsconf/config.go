package tlsconf

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"time"
)

// Versions for MinVersion. 1.3 is the default.
const (
	TLS12 = tls.VersionTLS12
	TLS13 = tls.VersionTLS13
)

// ServerOptions are whom a server takes.
type ServerOptions struct {
	MinVersion uint16   // 0: TLS13
	Roles      []Role   // with a CA: a client needs a certificate with one of these roles
	Names      []string // not empty: and one of these names
	Denied     []string // and none of these
}

// A RefusedError says that a peer's certificate is valid, but not that of somebody with whom this party talks.
type RefusedError struct {
	Peer    Identity
	Problem string
}

func (e *RefusedError) Error() string {
	return "the certificate of " + e.Peer.String() + " " + e.Problem
}

// A DeniedError says that a peer was shut out by name. Its certificate is valid.
type DeniedError struct{ Peer Identity }

func (e *DeniedError) Error() string {
	return "the certificate of " + e.Peer.String() + " is shut out here"
}

// Denied is the name of the peer.
func (e *DeniedError) Denied() string { return e.Peer.Name }

// Server makes the configuration of a server.
func (s *Source) Server(opts ServerOptions) *tls.Config {
	if opts.MinVersion == 0 {
		opts.MinVersion = TLS13
	}
	return &tls.Config{
		MinVersion: opts.MinVersion,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			m := s.current.Load()
			if m.cert == nil {
				return nil, errors.New("this server has no certificate")
			}
			c := &tls.Config{MinVersion: opts.MinVersion, Certificates: []tls.Certificate{*m.cert}, Time: s.now,
				SessionTicketsDisabled: true}
			if m.pool != nil {
				// crypto/tls has no bound on a chain that it verifies itself: see affordable.
				c.ClientAuth, c.ClientCAs = tls.RequireAnyClientCert, m.pool
				c.VerifyConnection = func(cs tls.ConnectionState) error {
					if err := m.verify(cs, x509.ExtKeyUsageClientAuth, s.now()); err != nil {
						return err
					}
					if err := m.authorize(cs.PeerCertificates[0], opts.Roles, opts.Names, opts.Denied); err != nil {
						return err
					}
					// c is the configuration of this connection alone, and lives as long as the connection.
					track(s, c, &peerConn{hello.Conn, cs.PeerCertificates, x509.ExtKeyUsageClientAuth}, m)
					return nil
				}
			}
			return c, nil
		},
	}
}

// ClientOptions are whom a client expects.
type ClientOptions struct {
	MinVersion uint16 // 0: TLS13
	// Host is what the server's certificate must be for, a DNS name or an IP address. If it is empty, the certificate's
	// role and name are what counts, and its hosts do not.
	Host  string
	Roles []Role // one of which the server needs
	Name  string // not empty: the server's name

	Denied []string // names that the server may not have
}

// Client makes the configuration of a client. The CA is needed.
func (s *Source) Client(opts ClientOptions) *tls.Config {
	if opts.MinVersion == 0 {
		opts.MinVersion = TLS13
	}
	var names []string
	if opts.Name != "" {
		names = []string{opts.Name}
	}
	return &tls.Config{
		MinVersion: opts.MinVersion,
		ServerName: opts.Host,
		Time:       s.now,
		// The chain is verified below, against the CA of the moment.
		InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if c := s.current.Load().cert; c != nil {
				return c, nil
			}
			return new(tls.Certificate), nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			m, server := s.current.Load(), cs.PeerCertificates[0]
			if m.pool == nil {
				return errors.New("this client has no CA")
			}
			if err := m.verify(cs, x509.ExtKeyUsageServerAuth, s.now()); err != nil {
				return err
			}
			if opts.Host != "" {
				if err := server.VerifyHostname(opts.Host); err != nil {
					return &tls.CertificateVerificationError{UnverifiedCertificates: cs.PeerCertificates, Err: err}
				}
			}
			return m.authorize(server, opts.Roles, names, opts.Denied)
		},
	}
}

// verify verifies the certificates that a peer has sent.
func (m *credentials) verify(cs tls.ConnectionState, use x509.ExtKeyUsage, now time.Time) error {
	if _, err := verify(m.pool, cs.PeerCertificates, use, now); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: cs.PeerCertificates, Err: err}
	}
	return nil
}

// allows tells whether a verified certificate is of this party's cluster, and has one of these roles and names,
// and none of those denied.
func (m *credentials) authorize(c *x509.Certificate, roles []Role, names, denied []string) error {
	id, err := IdentityOf(c)
	switch {
	case err != nil:
		return err
	case m.cert != nil && id.Cluster != m.identity.Cluster:
		return &RefusedError{id, "is another cluster's: this one is " + m.identity.Cluster}
	case !slices.Contains(roles, id.Role):
		return &RefusedError{id, "has another role than is needed here: " + joinRoles(roles)}
	case len(names) > 0 && !slices.Contains(names, id.Name):
		return &RefusedError{id, "has another name than is needed here: " + strings.Join(names, ", ")}
	case slices.Contains(denied, id.Name):
		return &DeniedError{id}
	}
	return nil
}

func joinRoles(roles []Role) string {
	var words []string
	for _, r := range roles {
		words = append(words, string(r))
	}
	return strings.Join(words, " or ")
}

// PeerOf is who is at the other end of a connection after its handshake: the zero value if the peer has no certificate.
func PeerOf(c net.Conn) Identity {
	t, ok := c.(*tls.Conn)
	if !ok {
		return Identity{}
	}
	certs := t.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return Identity{}
	}
	id, _ := IdentityOf(certs[0])
	return id
}

// Nodes is the security between the nodes of a cluster: both ends have a certificate of the role node, and know each
// other by the names in them.
type Nodes struct {
	*Source
	Denied []string // names of nodes to which there are no connections, either way
}

// Server makes the handshake on an accepted connection and gives the other node's name.
func (n Nodes) Server(ctx context.Context, c net.Conn) (net.Conn, string, error) {
	return handshake(ctx, tls.Server(c, n.Source.Server(ServerOptions{Roles: []Role{Node}, Denied: n.Denied})))
}

// Client makes the handshake on a connection to the node with a name, or to any node if the name is empty.
func (n Nodes) Client(ctx context.Context, c net.Conn, want string) (net.Conn, string, error) {
	opts := ClientOptions{Roles: []Role{Node}, Name: want, Denied: n.Denied}
	t := tls.Client(c, n.Source.Client(opts))
	secured, name, err := handshake(ctx, t)
	if err == nil {
		n.Track(t)
	}
	return secured, name, err
}

// Certificate is whose certificate a node has, and when it expires.
func (n Nodes) Certificate() (identity string, expires time.Time) {
	return n.Identity().String(), n.NotAfter().UTC()
}

func handshake(ctx context.Context, c *tls.Conn) (net.Conn, string, error) {
	if err := Handshake(ctx, c); err != nil {
		return nil, "", err
	}
	return c, PeerOf(c).Name, nil
}
