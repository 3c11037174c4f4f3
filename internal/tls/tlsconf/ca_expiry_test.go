package tlsconf

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A chainMaker issues certificates that, unlike those of NewCert, may outlive their CA. They all have the same key.
type chainMaker struct {
	t   *testing.T
	key ed25519.PrivateKey
	now time.Time
}

func newChainMaker(t *testing.T) chainMaker {
	return chainMaker{t, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), time.Now().UTC().Truncate(time.Second)}
}

// issue returns a certificate that is valid for the given number of further days. It is a CA's unless name is "n1". If
// parent is nil, it is self-signed.
func (m chainMaker) issue(name string, parent *x509.Certificate, days int) *x509.Certificate {
	c := &x509.Certificate{NotBefore: m.now.AddDate(-1, 0, 0), NotAfter: m.now.AddDate(0, 0, days),
		IsCA: name != "n1", BasicConstraintsValid: true}
	c.Subject.CommonName = name
	c.URIs = append(c.URIs, Identity{"test", Node, name}.URI())
	if parent == nil {
		parent = c
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, m.key.Public(), m.key)
	testutil.OK(m.t, err)
	c, err = x509.ParseCertificate(der)
	testutil.OK(m.t, err)
	return c
}

// files writes a node's certificate, an intermediate, and versions of one root. The arguments are their days left.
func (m chainMaker) files(leafDays, intermediateDays int, rootDays ...int) Files {
	write := func(path string, certs ...*x509.Certificate) {
		var text []byte
		for _, c := range certs {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
		}
		testutil.OK(m.t, os.WriteFile(path, text, 0o600))
	}
	var roots []*x509.Certificate
	for _, days := range rootDays {
		roots = append(roots, m.issue("root", nil, days))
	}
	intermediate := m.issue("intermediate", roots[0], intermediateDays)
	f := Dir(m.t.TempDir())
	write(f.CA, roots...)
	write(f.Cert, m.issue("n1", intermediate, leafDays), intermediate)
	der, err := x509.MarshalPKCS8PrivateKey(m.key)
	testutil.OK(m.t, err)
	testutil.OK(m.t, writePEM(f.Key, "PRIVATE KEY", der, 0o600, true))
	return f
}

func TestExpiryCoversTheChain(t *testing.T) {
	m := newChainMaker(t)
	for name, c := range map[string]struct {
		files Files
		days  int
		ca    string
		warns bool
	}{
		"healthy":                        {m.files(60, 70, 80), 60, "intermediate", false},
		"the root":                       {m.files(60, 70, 3), 3, "root", true},
		"the intermediate":               {m.files(60, 3, 80), 3, "intermediate", true},
		"soon after the certificate":     {m.files(1, 70, 3), 1, "root", true},
		"a renewed root beside old ones": {m.files(60, 90, 3, 80, -1), 60, "root", false},
	} {
		var log strings.Builder
		s, err := Load(c.files, slog.New(slog.NewTextHandler(&log, nil)))
		testutil.OK(t, err)
		if !s.NotAfter().Equal(m.now.AddDate(0, 0, c.days)) || CAName(s.CA()) != c.ca {
			t.Errorf("%s: %.1f days are left, and the CA is %s", name, s.DaysLeft(), CAName(s.CA()))
		}
		s.poll()
		if strings.Contains(log.String(), "ca="+c.ca) != c.warns {
			t.Errorf("%s: the log is %s", name, &log)
		}
	}
}

func TestErrorsNameTheExpiredCA(t *testing.T) {
	m := newChainMaker(t)
	for files, ca := range map[Files]string{
		m.files(60, 70, -1): "root",
		m.files(60, -1, 80): "intermediate",
		m.files(-1, 70, -1): "root",
	} {
		_, err := Load(files, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), ca+`" expired`) || !strings.Contains(Remedy(err), CARemedy) {
			t.Errorf("with an expired %s, the error is %v, and the remedy %q", ca, err, Remedy(err))
		}
	}
	root, pool := m.issue("root", nil, -1), x509.NewCertPool()
	pool.AddCert(root)
	_, err := verify(pool, []*x509.Certificate{m.issue("n1", root, 60)}, x509.ExtKeyUsageAny, m.now)
	if got := explain(err); !strings.Contains(got, `"root" expired`) {
		t.Errorf("a handshake would fail with %q", got)
	}
}

func TestExpiryCoversTheIssuerWithoutACAFile(t *testing.T) {
	files := newChainMaker(t).files(90, 5, 900)
	files.CA = ""
	s, err := Load(files, slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	if days := s.DaysLeft(); days > 5 || s.CA() == nil {
		t.Errorf("%.1f days are left, want the 5 days of the intermediate", days)
	}
}

func TestExpiredCertificateIsNoRefusedRenewal(t *testing.T) {
	files := newChainMaker(t).files(-1, 90, 900)
	files.CA, files.MayBeExpired = "", true
	s, err := Load(files, slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	s.poll()
	s.poll()
	if why := s.ReloadError(); why != "" {
		t.Errorf("the unchanged files were refused: %s", why)
	}
}
