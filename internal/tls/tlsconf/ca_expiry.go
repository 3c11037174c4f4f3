package tlsconf

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file tracks the expiry of CAs, both roots and intermediates. A certificate stops working when any CA in its
// chain expires, and some CAs issue certificates that outlive their own.

// CARemedy tells the operator what to do about a CA that has expired or soon will.
const CARemedy = `renew or replace the CA on every machine (see "A CA expires" in certificates.md)`

// CA returns the CA in the loaded certificate's chain that expires first. Without a CA file, that is the issuer in the
// certificate's own file. CA returns nil if there is none. The caller must not modify the result.
func (s *Source) CA() *x509.Certificate { return s.current.Load().ca }

// CAName returns the name by which an operator knows ca.
func CAName(ca *x509.Certificate) string { return cmp.Or(ca.Subject.CommonName, ca.Subject.String()) }

// limitingCA returns the CA whose expiry ends the last of the verified chains. There are several chains if a renewed CA
// is installed beside its predecessor. The result is nil for a certificate that is its own CA.
func limitingCA(chains [][]*x509.Certificate) *x509.Certificate {
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	var limits []*x509.Certificate
	for _, chain := range chains {
		if len(chain) == 1 {
			return nil
		}
		limits = append(limits, slices.MinFunc(chain[1:], byExpiry))
	}
	return slices.MaxFunc(limits, byExpiry)
}

// bundledIssuer returns the certificate in bundle that has signed bundle[0], or nil. The rest of the chain does not
// count, because clients may have other paths to a root, and ignore a cross-signed certificate that has expired.
func bundledIssuer(bundle []*x509.Certificate) (issuer *x509.Certificate) {
	for _, c := range bundle[1:] {
		lastsLonger := issuer == nil || c.NotAfter.After(issuer.NotAfter)
		if lastsLonger && bundle[0].CheckSignatureFrom(c) == nil {
			issuer = c
		}
	}
	return issuer
}

// firstToExpire returns the certificate, or its CA unless that expires later. It returns nil if there is no
// certificate.
func (m *credentials) firstToExpire() *x509.Certificate {
	switch {
	case m.cert == nil:
		return nil
	case m.ca == nil, m.ca.NotAfter.After(m.cert.Leaf.NotAfter):
		return m.cert.Leaf
	}
	return m.ca
}

// checkCAExpiry returns an error if certs[0] depends on an expired CA. It does so even if certs[0] has expired too,
// because a new certificate from that CA would not help. pool may be nil.
func checkCAExpiry(pool *x509.CertPool, certs []*x509.Certificate, now time.Time) error {
	if pool == nil {
		return nil
	}
	unexpired := *certs[0]
	unexpired.NotAfter = now
	_, err := verify(pool, append([]*x509.Certificate{&unexpired}, certs[1:]...), x509.ExtKeyUsageAny, now)
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired || !now.After(invalid.Cert.NotAfter) {
		return nil
	}
	return withRemedy(errors.New(describeExpiredCA(invalid.Cert)), "A new certificate alone does not help: %s.",
		CARemedy)
}

func describeExpiredCA(ca *x509.Certificate) string {
	return fmt.Sprintf("the certificate of the CA %q expired on %s", CAName(ca), ca.NotAfter.UTC().Format(time.RFC3339))
}
