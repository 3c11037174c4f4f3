package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"time"
)

// An ExpiredClientError reports that a server has refused a client's certificate only because it has expired. So the
// name in the certificate is genuine.
type ExpiredClientError struct {
	Certificate *x509.Certificate
	Err         error
}

func (e *ExpiredClientError) Error() string { return e.Err.Error() }
func (e *ExpiredClientError) Unwrap() error { return e.Err }

// markExpired wraps err, the reason why the client in cs was refused, in an ExpiredClientError if that applies.
func (m *credentials) markExpired(err error, cs tls.ConnectionState, opts ServerOptions, now time.Time) error {
	leaf := cs.PeerCertificates[0]
	if !now.After(leaf.NotAfter) || m.verify(cs, x509.ExtKeyUsageClientAuth, leaf.NotAfter) != nil {
		return err
	}
	if m.authorize(leaf, opts.Roles, opts.Names, opts.Denied) != nil {
		return err
	}
	return &ExpiredClientError{Certificate: leaf, Err: err}
}
