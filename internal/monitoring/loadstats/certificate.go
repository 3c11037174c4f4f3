package loadstats

import "time"

// A Certificate describes a certificate that a daemon shows to its clients.
type Certificate struct {
	// Listener is "redis-auth" for the certificate of -redis-auth-cert, and empty for the daemon's own certificate.
	Listener string `json:"listener,omitempty"`
	// Holder is the identity in the certificate. For an ordinary certificate, it lists the hosts.
	Holder string `json:"holder"`
	// ValidFrom and Expires are the validity period of the certificate, or of its CA if that expires first.
	ValidFrom time.Time `json:"valid_from"`
	Expires   time.Time `json:"expires"`
	// Trouble says why the files on disk were refused. The certificate described here is then still in use.
	Trouble string `json:"trouble,omitempty"`
}
