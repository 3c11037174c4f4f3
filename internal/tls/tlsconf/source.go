// Package tlsconf has what TLS needs in every program: certificates with roles, loaded and loaded again when their
// files change, configurations for both ends of a connection, sentences for what goes wrong, and a small CA.
//
// A certificate says who its holder is by a URI, distcache://CLUSTER/ROLE/NAME: see [Identity]. [Load] reads a
// certificate, its key and the CA's certificate, and gives a [Source]. [Source.Server] and [Source.Client] make
// configurations that look the files' content up for each handshake, so that new files count for new connections. Open
// connections are closed only if a new CA no longer vouches for their peers. A reload refuses a certificate that would
// lock peers out. [Explain] makes one sentence of an error of a handshake.
//
// Connections are never resumed: each handshake proves the certificates that are in use.
package tlsconf

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Files are the PEM files of one party. A server needs Cert and Key, and CA to ask clients for certificates; a client
// needs CA, and Cert and Key where the server asks.
type Files struct {
	Cert, Key, CA string
	User          int // whom this process will run as; 0: as whom it runs now
}

// Dir names the files in a directory that the CA has made.
func Dir(dir string) Files {
	return Files{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "ca.pem"), 0}
}

// material is what the files had when they were read.
type credentials struct {
	cert     *tls.Certificate // nil without
	identity Identity         // of cert
	pool     *x509.CertPool   // nil without
	readAt   time.Time        // the time at which cert was verified
}

// A Source is the certificates of one party, as the files have them now. Any number of goroutines may use it.
type Source struct {
	files   Files
	log     *slog.Logger
	now     func() time.Time
	current atomic.Pointer[credentials]
	conns   peerConns

	reloadErr atomic.Pointer[string] // why the files are not in use; nil if they are

	mu       sync.Mutex    // of loading
	required []requirement // what a reloaded certificate must meet
	// seen has the files' stamps at the last reload. It is empty until the files were read as the user that this
	// process runs as.
	loadedStat        string
	failedStat        string    // the stamps with which loading failed last
	failureLogged     bool      // that loading fails with these stamps
	lastExpiryWarning time.Time // when it was last said that the certificate is about to expire
}

// Load reads the files. An error names the file that can't be used. A certificate whose time has not come is taken,
// with a warning: many machines start with a clock that is behind, and set it when there is a network.
func Load(f Files, log *slog.Logger) (*Source, error) { return load(f, log, time.Now) }

func load(f Files, log *slog.Logger, now func() time.Time) (*Source, error) {
	m, err := f.read(now())
	if early := (notYetValidError{}); errors.As(err, &early) {
		log.Warn("the certificate is not valid yet: connections fail until this machine's clock is set", "error", err)
		m, err = f.read(early.from)
	}
	if err != nil {
		return nil, err
	}
	s := &Source{files: f, log: log, now: now}
	s.current.Store(m)
	return s, nil
}

// stamps change when the files do.
func (f Files) statSummary() string {
	var b bytes.Buffer
	for _, path := range []string{f.Cert, f.Key, f.CA} {
		if path == "" {
			continue
		}
		fi, err := os.Stat(path)
		if err != nil {
			fmt.Fprintln(&b, err)
			continue
		}
		fmt.Fprintln(&b, fi.Size(), fi.ModTime().UnixNano(), inode(fi))
	}
	return b.String()
}

func (f Files) read(now time.Time) (*credentials, error) {
	m := &credentials{readAt: now}
	if f.CA != "" {
		pem, err := readText(f.CA, f.User)
		if err != nil {
			return nil, err
		}
		m.pool = x509.NewCertPool()
		if !m.pool.AppendCertsFromPEM(pem) {
			return nil, withRemedy(fmt.Errorf("%s has no certificate", f.CA), "Copy the CA's certificate, ca.pem, again.")
		}
	}
	if f.Cert == "" && f.Key == "" {
		return m, nil
	}
	if f.Cert == "" || f.Key == "" {
		return nil, errors.New("a certificate and its key are needed together")
	}
	if err := CheckPrivate(f.Key, "a private key", f.User); err != nil {
		return nil, err
	}
	cert, err := f.loadKeyPair()
	if err != nil {
		return nil, err
	}
	if m.identity, err = IdentityOf(cert.Leaf); err != nil {
		return nil, withRemedy(fmt.Errorf("%s: %w", f.Cert, err),
			`Certificates that "dc_admin certs new" makes have one; another CA has to put it in.`)
	}
	if err := checkValidityPeriod(cert.Leaf, now); err != nil {
		return nil, fmt.Errorf("%s: %w", f.Cert, err)
	}
	if m.pool != nil {
		if _, err := verify(m.pool, certificates(cert), x509.ExtKeyUsageAny, now); err != nil {
			return nil, withRemedy(fmt.Errorf("%s is not signed by the CA of %s: %w", f.Cert, f.CA, err),
				"Copy the certificate, its key and ca.pem again, all from the same CA.")
		}
	}
	m.cert = &cert
	return m, nil
}

// pair reads the certificate and its key.
func (f Files) loadKeyPair() (tls.Certificate, error) {
	cert, err := readText(f.Cert, f.User)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readText(f.Key, f.User)
	if err != nil {
		return tls.Certificate{}, err
	}
	defer clear(key)
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return pair, keyPairError(f, cert, key, err)
	}
	return pair, nil
}

// notYetValidError is the error for a certificate whose time has not come.
type notYetValidError struct{ from time.Time }

func (e notYetValidError) Error() string {
	return "the certificate is not valid before " + e.from.UTC().Format(time.RFC3339)
}

func checkValidityPeriod(c *x509.Certificate, now time.Time) error {
	switch {
	case now.Before(c.NotBefore):
		return notYetValidError{c.NotBefore}
	case now.After(c.NotAfter):
		return expiredError(c)
	}
	return nil
}

func certificates(c tls.Certificate) []*x509.Certificate {
	list := []*x509.Certificate{c.Leaf}
	for _, der := range c.Certificate[1:] {
		if parsed, err := x509.ParseCertificate(der); err == nil {
			list = append(list, parsed)
		}
	}
	return list
}

// Bounds on the certificates of a peer.
const (
	maxChain       = 4 // the peer's own, and three between that and the CA's
	maxRSABits     = 4096
	maxRSAExponent = 65537
)

// affordable refuses certificates that take long to verify. Anybody can send a hundred that seem to be of the CA, with
// keys as large as crypto/tls takes: to find out that they are not takes a third of a second of the processor.
func checkChainCost(certs []*x509.Certificate) error {
	if len(certs) > maxChain {
		return fmt.Errorf("there are %d certificates, and %d are the most", len(certs), maxChain)
	}
	for _, c := range certs {
		if k, ok := c.PublicKey.(*rsa.PublicKey); ok && (k.N.BitLen() > maxRSABits || k.E > maxRSAExponent) {
			return fmt.Errorf("there is an RSA key of %d bits with the exponent %d, and %d and %d are the most",
				k.N.BitLen(), k.E, maxRSABits, maxRSAExponent)
		}
	}
	return nil
}

// verify builds a chain from the first certificate to the pool.
func verify(pool *x509.CertPool, certs []*x509.Certificate, use x509.ExtKeyUsage, now time.Time) ([][]*x509.Certificate,
	error) {
	if err := checkChainCost(certs); err != nil {
		return nil, err
	}
	intermediates := x509.NewCertPool()
	for _, c := range certs[1:] {
		intermediates.AddCert(c)
	}
	return certs[0].Verify(x509.VerifyOptions{
		Roots: pool, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use}})
}

// Identity is this party's own, the zero value without a certificate.
func (s *Source) Identity() Identity { return s.current.Load().identity }

// NotAfter is when this party's certificate expires, the zero time without one.
func (s *Source) NotAfter() time.Time {
	if c := s.current.Load().cert; c != nil {
		return c.Leaf.NotAfter
	}
	return time.Time{}
}

// NotBefore returns when this party's certificate became valid, or the zero time without a certificate.
func (s *Source) NotBefore() time.Time {
	if c := s.current.Load().cert; c != nil {
		return c.Leaf.NotBefore
	}
	return time.Time{}
}

// LifetimeDays returns the whole validity period of this party's certificate, in days.
func (s *Source) LifetimeDays() float64 { return s.NotAfter().Sub(s.NotBefore()).Hours() / 24 }

// ReloadError returns why the files on disk were refused, or "" if they are in use.
func (s *Source) ReloadError() string {
	if why := s.reloadErr.Load(); why != nil {
		return *why
	}
	return ""
}

// DaysLeft is for how many days this party's certificate is valid.
func (s *Source) DaysLeft() float64 { return s.NotAfter().Sub(s.now()).Hours() / 24 }

// Reload reads the files again. If they are not as they must be, what was read before stays in use.
func (s *Source) Reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reload(s.files.statSummary())
}

// reload is called with mu held.
func (s *Source) reload(stat string) error {
	m, err := s.files.read(s.now())
	if err == nil {
		err = s.checkReplacement(m)
	}
	if err != nil {
		return err
	}
	if old := s.current.Swap(m); !m.pool.Equal(old.pool) {
		s.closeUntrusted(m)
	}
	s.loadedStat, s.failedStat, s.failureLogged = stat, "", false
	s.reloadErr.Store(nil)
	if m.cert != nil {
		s.log.Info("certificate loaded", "identity", m.identity, "serial", fmt.Sprintf("%x", m.cert.Leaf.SerialNumber),
			"expires", m.cert.Leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	return nil
}

// pollInterval is how often Watch looks at the files.
const pollInterval = 2 * time.Second

// WarningPeriod returns how long before its expiry a certificate is warned about: a quarter of its lifetime, and at
// most 14 days. Automatic CAs renew when a third is left or earlier, so a warning means that a renewal has failed. A
// zero notBefore gives 14 days. docs/alerts.yml has the same rule.
func WarningPeriod(notBefore, notAfter time.Time) time.Duration {
	return min(notAfter.Sub(notBefore)/4, 14*24*time.Hour)
}

// Watch reads the files again when they have changed, until ctx ends, and warns when the certificate is about to
// expire.
func (s *Source) Watch(ctx context.Context) {
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		s.poll()
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// look reads the files again if they have changed, and each time while they can't be used: their owner and mode may be
// set right, or the certificate's time may come. Whoever replaces three files does one after the other, so files are
// read twice before there is a warning, and there is one.
func (s *Source) poll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	stat := s.files.statSummary()
	if stat != s.loadedStat || s.failedStat != "" {
		switch err := s.reload(stat); {
		case err == nil:
		case s.failedStat != stat:
			s.failedStat, s.failureLogged = stat, false
		case !s.failureLogged:
			s.failureLogged = true
			s.reloadErr.Store(new(err.Error()))
			s.log.Warn("the certificate's files can't be used as they are; the certificate before stays in use",
				"error", err, "cure", Remedy(err))
		}
	}
	now, period := s.now(), WarningPeriod(s.NotBefore(), s.NotAfter())
	if s.current.Load().cert != nil && s.NotAfter().Sub(now) < period && now.Sub(s.lastExpiryWarning) > min(period, 24*time.Hour) {
		s.lastExpiryWarning = now
		s.log.Warn("the certificate is about to expire", "identity", s.Identity(), "days", int(s.DaysLeft()), "expires",
			s.NotAfter().UTC().Format(time.RFC3339))
	}
}
