package tlsconf

import (
	"crypto/ecdsa"
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCAKeyInSEC1Form checks that a CA's key may have the form in which Helm and "openssl ecparam" write it.
func TestCAKeyInSEC1Form(t *testing.T) {
	dir, other, out := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "certs")
	install := func(key *ecdsa.PrivateKey) {
		der, err := x509.MarshalECPrivateKey(key)
		testutil.OK(t, err)
		testutil.OK(t, writePEM(filepath.Join(dir, caKey), "EC PRIVATE KEY", der, 0o600, true))
	}
	newKey := func(dir string) *ecdsa.PrivateKey {
		testutil.OK(t, InitCA(dir, "c", time.Now()))
		_, key, err := readCA(dir)
		testutil.OK(t, err)
		return key
	}
	install(newKey(dir))
	made, err := NewCert(dir, Request{Role: Node, Name: "n1", Out: out}, time.Now())
	testutil.OK(t, err)
	if info, err := Show(out); err != nil || made != out || info.Identity.Name != "n1" {
		t.Errorf("wrote to %s: %v, %v", made, info.Identity, err)
	}
	install(newKey(other))
	if _, err := NewCert(other, Request{Role: Node, Name: "n1", Out: dir, Force: true}, time.Now()); err == nil {
		t.Error("a certificate was written into the directory of a CA")
	}
	if _, err := NewCert(dir, Request{Role: Node, Name: "n2"}, time.Now()); err == nil ||
		!strings.Contains(err.Error(), "is not the key of the CA") {
		t.Errorf("with another CA's key: %v", err)
	}
}
