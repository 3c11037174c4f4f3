package admin

import (
	"time"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/raftstore"
)

// Certificates returns the certificates that the node p shows to its peers and its clients.
func Certificates(p raftstore.Process) (list []loadstats.Certificate) {
	own := loadstats.Certificate{Holder: p.Certificate, ValidFrom: p.ValidFrom, Trouble: p.CertificateTrouble}
	if p.Certificate != "" && p.Expires != nil {
		own.Expires = *p.Expires
	}
	hasPeerCertificate := !own.Expires.IsZero() || own.Trouble != ""
	if hasPeerCertificate {
		list = append(list, own)
	}
	if p.Recent == nil {
		return list
	}
	for _, c := range Stats(p.Recent).Certificates {
		if c.Listener != "" || !hasPeerCertificate {
			list = append(list, c)
		}
	}
	return list
}

// CertificateProblems returns the problems with the certificates in list, which the named node serves. For a proxy,
// node is empty.
func CertificateProblems(node string, list []loadstats.Certificate) (found []loadstats.Problem) {
	for _, c := range list {
		subject := "certificate"
		if c.Listener != "" {
			subject += " for -" + c.Listener
		}
		if (symptom.Validity{From: c.ValidFrom, Until: c.Expires}).IsExpiring() {
			report := warning
			if time.Now().After(c.Expires) {
				report = impairment
			}
			found = append(found, report(node, kindCertificate, "its %s %s", subject, Validity(c.Expires)))
		}
		if c.Trouble != "" {
			found = append(found, warning(node, kindCertificate, "%s", describeRefusal(c)))
		}
	}
	return found
}

// describeRefusal says why the renewal of c was refused.
func describeRefusal(c loadstats.Certificate) string {
	text := "its new certificate was refused, and the previous one is still in use"
	if c.Listener != "" {
		text += " for -" + c.Listener
	}
	return text + ": " + c.Trouble
}
