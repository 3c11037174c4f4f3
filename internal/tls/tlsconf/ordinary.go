package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
)

// IsOrdinaryServer reports whether the server in cs has shown an ordinary certificate, one without an [Identity], that
// the CA of s has issued for host.
func (s *Source) IsOrdinaryServer(cs tls.ConnectionState, host string) bool {
	m, server := s.current.Load(), cs.PeerCertificates[0]
	if _, err := IdentityOf(server); err == nil || m.pool == nil {
		return false
	}
	return m.verify(cs, x509.ExtKeyUsageServerAuth, s.now()) == nil && server.VerifyHostname(host) == nil
}
