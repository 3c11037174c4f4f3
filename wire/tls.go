package wire

import (
	"context"
	"crypto/tls"
	"net"
)

// Secure reports whether connections to or from the address use TLS.
func (a Address) Secure() bool { return kinds[a.kind].secure }

// TLS holds the settings that an address with the prefix TLS: needs in order to listen or connect.
type TLS struct {
	// Config is the server configuration for Listen, or the client configuration for Dial. If a client's ServerName is
	// empty, the host of the address is used.
	Config *tls.Config
	// Explain, if not nil, rewrites handshake and read errors of outgoing connections to make them easier to
	// understand. It must return errors unrelated to TLS unchanged.
	Explain func(error) error
	// Connected, if not nil, is called with each outgoing connection after its handshake has succeeded.
	Connected func(*tls.Conn)
}

// WithTLS returns a copy of a that uses the settings t. If a does not have the prefix TLS:, it is returned unchanged.
// Equal addresses remain equal if they are given the same pointer t.
func (a Address) WithTLS(t *TLS) Address {
	if a.Secure() {
		a.tls = t
	}
	return a
}

// A tlsListener wraps accepted TCP connections in TLS without performing the handshake, which happens on the first read
// or in [tls.Conn.HandshakeContext]. Unlike the listener of package tls, it supports SetDeadline.
type tlsListener struct {
	*net.TCPListener
	config *tls.Config
}

func (l *tlsListener) Accept() (net.Conn, error) {
	c, err := l.TCPListener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(c, l.config), nil
}

// checkTLS returns an error if a has the prefix TLS: but has not been given a configuration with WithTLS.
func (a Address) checkTLS() error {
	if a.Secure() && (a.tls == nil || a.tls.Config == nil) {
		return &addressError{a.String(), "a TLS address needs a certificate, but none is configured"}
	}
	return nil
}

// clientHandshake performs the client side of the TLS handshake on c and returns the TLS connection. It closes c if the
// handshake fails.
func (a Address) clientHandshake(ctx context.Context, c net.Conn) (net.Conn, error) {
	config := a.tls.Config
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName = a.host
	}
	t := tls.Client(c, config)
	err := t.HandshakeContext(ctx)
	if err == nil && a.tls.Connected != nil {
		a.tls.Connected(t)
	}
	if err == nil && a.tls.Explain == nil {
		return t, nil
	}
	s := &explainingConn{t, a.tls.Explain}
	if err != nil {
		c.Close()
		return nil, s.explained(err)
	}
	return s, nil
}

// An explainingConn is a TLS client connection that adds the likely cause to its read errors, using the callback
// TLS.Explain. If a server rejects the client's certificate, the client sees the error in a read, not in the handshake.
type explainingConn struct {
	*tls.Conn
	explain func(error) error
}

func (c *explainingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.explained(err)
}

func (c *explainingConn) explained(err error) error {
	if err == nil || c.explain == nil {
		return err
	}
	return c.explain(err)
}
