package tlsconf

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"
)

// An explainedError replaces the message of a TLS error with a readable explanation, and wraps the original error.
type explainedError struct {
	text string
	err  error
}

func (e *explainedError) Error() string { return e.text }
func (e *explainedError) Unwrap() error { return e.err }

// Explain wraps a TLS error in an error with a one-sentence explanation. Use it on the errors of the handshake and of
// the first read, because a client learns only on its first read that the server refused its certificate. Errors
// unrelated to TLS are returned unchanged.
func Explain(err error) error {
	if text := explain(err); text != "" {
		return &explainedError{text, err}
	}
	return err
}

// Handshake performs the TLS handshake on c. On failure it returns an error with a readable explanation.
func Handshake(ctx context.Context, c *tls.Conn) error {
	err := c.HandshakeContext(ctx)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return &explainedError{"the peer closed the connection during the handshake: it may not speak TLS there", err}
	}
	return Explain(err)
}

// IsExplained reports whether err is, or wraps, an error that [Explain] or [Handshake] has explained.
func IsExplained(err error) bool { return errors.As(err, new(*explainedError)) }

func explain(err error) string {
	var refused *RefusedError
	var record tls.RecordHeaderError
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var host x509.HostnameError
	var op *net.OpError
	switch {
	case errors.As(err, new(*explainedError)):
		return ""
	case errors.As(err, &refused):
		return refused.Error()
	case errors.As(err, &record):
		return "the peer does not speak TLS"
	case errors.As(err, &unknown):
		return "the peer's certificate was issued by an unknown CA"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		// crypto/x509 also reports Expired for a certificate that is not valid yet.
		if c := invalid.Cert; c != nil && time.Now().Before(c.NotBefore) {
			return fmt.Sprintf("the peer's certificate is not valid before %s", c.NotBefore.UTC().Format(time.RFC3339))
		} else if c != nil && c.IsCA {
			return describeExpiredCA(c)
		} else if c != nil {
			return fmt.Sprintf("the peer's certificate expired on %s", c.NotAfter.UTC().Format(time.RFC3339))
		}
		return "the peer's certificate has expired"
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return "the peer's certificate lacks the required extended key usage (serverAuth or clientAuth)"
	case errors.As(err, &host):
		return "the peer's certificate is not for " + host.Host + ", but for " +
			Info{Hosts: hosts(host.Certificate)}.HostList()
	case errors.As(err, &op) && op.Op == "remote error": // a TLS alert; crypto/tls does not export its type
		return explainAlert(op.Err.Error())
	// Match the error's text, because crypto/tls has no type for a missing client certificate.
	case err != nil && strings.Contains(err.Error(), "client didn't provide a certificate"):
		return "the peer has no certificate"
	}
	return ""
}

// These are the TLS alert codes with which a peer says why it aborted the handshake (RFC 8446, section 6).
const (
	alertHandshakeFailure    = 40
	alertBadCertificate      = 42
	alertCertificateExpired  = 45
	alertUnknownCA           = 48
	alertProtocolVersion     = 70
	alertCertificateRequired = 116
)

func explainAlert(text string) string {
	is := func(a tls.AlertError) bool { return text == a.Error() }
	switch {
	case is(alertBadCertificate):
		return "the peer refused our certificate; see the peer's log for the reason"
	case is(alertCertificateExpired):
		return "the peer reports that our certificate is expired or not valid yet"
	case is(alertUnknownCA):
		return "the peer reports that our certificate was issued by an unknown CA"
	case is(alertCertificateRequired):
		return "the peer requires a client certificate, but none is configured"
	case is(alertProtocolVersion), is(alertHandshakeFailure):
		return "the peer requires a different TLS version"
	}
	return "the peer aborted the handshake: " + text
}
