package symptom

import (
	"crypto/x509"
	"time"

	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// This file tracks the certificates of clients. A connection outlives its certificate, so a client notices the expiry
// only when it has to reconnect.

// maxCertificates limits the number of clients whose certificates are tracked.
const maxCertificates = 4096

// A Conn identifies a client's connection. It must be comparable.
type Conn any

// Validity is the validity period of a certificate.
type Validity struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
}

// ValidityOf returns the validity period of c, or the zero Validity if c is nil.
func ValidityOf(c *x509.Certificate) Validity {
	if c == nil {
		return Validity{}
	}
	return Validity{From: c.NotBefore, Until: c.NotAfter}
}

// IsExpiring reports whether the certificate has expired or soon will. It returns false for the zero Validity.
func (v Validity) IsExpiring() bool {
	return !v.Until.IsZero() && time.Until(v.Until) < tlsconf.WarningPeriod(v.From, v.Until)
}

// CheckCA records whether ca, the result of [tlsconf.Source.CA], has expired or soon will.
func (t *Tracker) CheckCA(ca *x509.Certificate) {
	s := Symptom{Cause: ExpiringCA}
	if ca != nil {
		s.CA, s.Expires = tlsconf.CAName(ca), ca.NotAfter
	}
	t.SetCondition(s, ValidityOf(ca).IsExpiring())
}

// A certificate is the one that a client has presented or reported last. So a renewal ends the warning, even if older
// connections remain.
type certificate struct {
	Validity
	conns int // the number of the client's open connections
	// usedExpiring is when the client last closed a connection while its certificate was expiring. It keeps the warning
	// alive for a client that connects once per request, or is refused.
	usedExpiring time.Time
}

// Presented records that the named client has presented a certificate of the cluster's CA on conn. Call it at most once
// per connection, and call [Tracker.Closed] later.
func (t *Tracker) Presented(conn Conn, client string, v Validity) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.certificates[client]
	if c == nil {
		if len(t.certificates) >= maxCertificates {
			return
		}
		c = new(certificate)
		t.certificates[client] = c
	}
	c.Validity = v
	c.conns++
	t.presented[conn] = c
}

// Closed records that conn has closed, which withdraws its report.
func (t *Tracker) Closed(conn Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setReport(conn, nil)
	if c := t.presented[conn]; c != nil {
		delete(t.presented, conn)
		c.conns--
		if c.IsExpiring() {
			c.usedExpiring = time.Now()
		}
	}
}

// expiringCertificates returns a symptom per client whose certificate is expiring, and forgets the clients that have
// left. The caller holds t.mu.
func (t *Tracker) expiringCertificates() (list []Symptom) {
	for client, c := range t.certificates {
		switch {
		case c.conns == 0 && !isRecent(c.usedExpiring):
			delete(t.certificates, client)
		case c.IsExpiring():
			list = append(list, Symptom{Cause: Certificate, Client: client, Expires: c.Until})
		}
	}
	return list
}
