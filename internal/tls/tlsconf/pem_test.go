package tlsconf

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

func readString(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	testutil.OK(t, err)
	return string(b)
}

// TestBundles checks that each certificate of a bundle is either trusted or named in a warning, at startup and at a
// reload.
func TestBundles(t *testing.T) {
	a, b := readString(t, Dir(newCA(t, "a")).CA), readString(t, Dir(newCA(t, "b")).CA)
	unterminated := strings.TrimSpace(a)
	_, headless, _ := strings.Cut(b, "\n")
	for name, c := range map[string]struct{ text, trusted, broken string }{
		"clean":                   {a + b, a + b, ""},
		"no newline":              {unterminated + b, a + b, ""},
		"no newline before a BOM": {unterminated + "\ufeff" + b, a + b, ""},
		"no newline before text":  {unterminated + "subject=CN = b\n" + b, a + b, ""},
		"commented out":           {a + "# " + strings.ReplaceAll(b, "\n", "\n# "), a, ""},
		"with a name":             {"friendlyName: FRONTEND CERTIFICATE\n" + a, a, ""},
		"with a subject":          {a + "subject=CN = BACK-END CERTIFICATE, O = b\n" + b, a + b, ""},
		"with a heading":          {"END ENTITY CERTIFICATE\n" + a, a, ""},
		"typographic dashes":      {a + strings.ReplaceAll(b, "-----", "\u2014"), a, "certificate 2 of 2"},
		"text in the first line":  {a + "ca: " + b[:200], a, "certificate 2 of 2"},
		"with a request":          {a + strings.ReplaceAll(b, "CERTIFICATE", "CERTIFICATE REQUEST"), a, ""},
		"first is truncated":      {a[:200] + "\n" + b, b, "certificate 1 of 2"},
		"last is truncated":       {a + b[:200], a, "certificate 2 of 2"},
		"no first line":           {a + headless, a, "certificate 2 of 2"},
		"missing dash":            {a + b[1:], a, "certificate 2 of 2"},
		"missing characters":      {a + b[:40] + b[44:], a, "certificate 2 of 2"},
		"one line":                {a + strings.ReplaceAll(b, "\n", " "), a, "certificate 2 of 2"},
		"OpenSSL's own format":    {a + strings.ReplaceAll(b, " CERT", " TRUSTED CERT"), a, "certificate 2 of 2"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "bundle.pem")
			testutil.OK(t, os.WriteFile(path, []byte(c.text), 0o600))
			var log strings.Builder
			s, err := Load(Files{CA: path}, slog.New(slog.NewTextHandler(&log, nil)))
			testutil.OK(t, err)
			testutil.OK(t, s.Reload())
			want := x509.NewCertPool()
			want.AppendCertsFromPEM([]byte(c.trusted))
			if !s.current.Load().pool.Equal(want) {
				t.Error("the wrong certificates are trusted")
			}
			if c.broken == "" && log.Len() > 0 {
				t.Errorf("got the log %q, want none", &log)
			}
			if c.broken != "" && strings.Count(log.String(), "bundle.pem: "+c.broken) != 2 {
				t.Errorf("got the log %q, want two warnings about %s", &log, c.broken)
			}
		})
	}
}

// TestErrorNamesBrokenCertificates checks the error for a certificate whose own CA and intermediate are truncated.
func TestErrorNamesBrokenCertificates(t *testing.T) {
	f := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	truncated := readString(t, f.CA)[:200]
	testutil.OK(t, os.WriteFile(f.CA, []byte(readString(t, Dir(newCA(t, "other")).CA)+truncated), 0o600))
	testutil.OK(t, os.WriteFile(f.Cert, []byte(readString(t, f.Cert)+truncated), 0o600))
	_, err := Load(f, slog.New(slog.DiscardHandler))
	for _, want := range []string{"is not signed", "ca.pem: certificate 2 of 2", "cert.pem: certificate 2 of 2"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
