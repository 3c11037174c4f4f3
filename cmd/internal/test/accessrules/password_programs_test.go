package accessrules

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	noAuth      = "-NOAUTH"
	newPassword = "a-new-" + secret + "-password-0123456789"
)

// writeOrdinaryCertificate writes cert.pem and key.pem for the host cache.test to dir, and returns the settings of a
// client that trusts only this certificate. The certificate names no cluster, like that of a public CA.
func writeOrdinaryCertificate(t *testing.T, dir string, expires time.Time) *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	template := &x509.Certificate{DNSNames: []string{"cache.test"}, NotBefore: expires.Add(-90 * 24 * time.Hour),
		NotAfter: expires, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	testutil.OK(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	testutil.OK(t, err)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "cert.pem"), cert, 0o600))
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "key.pem"),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	return &tls.Config{RootCAs: roots, ServerName: "cache.test"}
}

func freeAddress(t *testing.T) string {
	at, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	return at[0]
}

func dialTLS(t *testing.T, address string, config *tls.Config) (fronttest.RedisConn, error) {
	nc := tls.Client(testutil.Dial(t, "tcp", address), config)
	return fronttest.NewRedisConn(t, nc, testutil.Timeout), nc.HandshakeContext(t.Context())
}

func TestPasswordCommand(t *testing.T) {
	testutil.Large(t)
	at, dir := freeAddress(t), t.TempDir()
	n := startRealNode(t, "-redis-auth", "TLS:"+at)
	file := filepath.Join(dir, "shop.pw")
	n.want("access password shop "+file, 0, "shop has 1 password, and may use: nothing (a password needs a rule).")
	text, err := os.ReadFile(file)
	testutil.OK(t, err)
	password := strings.TrimSpace(string(text))
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the generated file is %v (%v), want the mode 0600", info, err)
	}
	n.mustRun("access allow shop -db 1")
	n.want("access password shop "+file, 0, "shop has 1 password, and may use: -db 1.")

	// Without -redis-auth-cert, the port shows the node's certificate, and still asks for none.
	config := n.tls("blog")
	config.Certificates, config.GetClientCertificate = nil, nil
	c, err := dialTLS(t, at, config)
	testutil.OK(t, err)
	c.Must("AUTH shop "+password, "SELECT 1", "SET k v")
	n.want("clients", 0, "-db 1")

	for content, complaint := range map[string]string{
		"short\n": "password 1 is too short", newPassword + "\nalso-accept short\n": "password 2 is too short",
		"\n": "is empty",
	} {
		testutil.OK(t, os.WriteFile(file+"2", []byte(content), 0o600))
		n.want("access password shop "+file+"2", 2, complaint)
	}
	n.want("access password blog "+file, 1, "already belongs to shop")
	n.want("access password shop-* "+file, 2, "is a pattern")
	n.want("access password shop", 2, "needs a name and a file")

	testutil.OK(t, os.WriteFile(file, []byte(newPassword+"\nalso-accept "+password+"\n"), 0o600))
	n.want("access password shop "+file, 0, "shop has 2 passwords")
	c.Want("GET k", "v")
	shown := n.Log()
	for _, command := range []string{"access list", "access list -json", "access list shop -json", "clients -json"} {
		out, _ := n.run(command)
		shown += out
	}
	digest := regexp.MustCompile(`[0-9a-f]{64}|"salt"`)
	if strings.Contains(shown, password) || strings.Contains(shown, newPassword) || digest.MatchString(shown) {
		t.Error("the log or an output contains a password or a digest")
	}

	n.want("access remove shop", 0, "Removed shop and its 2 passwords.")
	fronttest.Expect(t, "connection", c.Receive(), fronttest.Closed)
	n.want("access remove shop", 1, "there is no rule")
}

// TestCertificateOfThePasswordPort checks that an expired certificate does not prevent the start, and is replaced.
func TestCertificateOfThePasswordPort(t *testing.T) {
	testutil.Large(t)
	at, dir := freeAddress(t), t.TempDir()
	expired := writeOrdinaryCertificate(t, dir, time.Now().Add(-time.Hour))
	n := startRealNode(t, "-redis-auth", "TLS:"+at, "-redis-auth-cert", filepath.Join(dir, "cert.pem"),
		"-redis-auth-key", filepath.Join(dir, "key.pem"))
	if _, err := dialTLS(t, at, expired); err == nil || !strings.Contains(n.Log(), "the certificate has expired") {
		t.Errorf("the handshake returned %v; want an error, and a warning in the log:\n%s", err, n.Log())
	}
	n.want("check", 1, "its certificate for -redis-auth expired on")
	renewed := writeOrdinaryCertificate(t, dir, time.Now().Add(80*24*time.Hour))
	testutil.Until(t, func() error {
		c, err := dialTLS(t, at, renewed)
		if err == nil {
			c.Want("GET k", noAuth)
		}
		return err
	})
	n.connect(n.redis, "shop", "SET k v") // The other port still has the node's certificate.
}

func TestStandaloneTLSWithAnOrdinaryCertificate(t *testing.T) {
	testutil.Large(t)
	at, dir := freeAddress(t), testutil.ShortDir(t)
	config := writeOrdinaryCertificate(t, dir, time.Now().Add(80*24*time.Hour))
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "password"), []byte("sesame\n"), 0o600))
	s, err := daemons.NewServer(daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: dir}, "n1")
	testutil.OK(t, err)
	s.Flags("-tls-cert", filepath.Join(dir, "cert.pem"), "-tls-key", filepath.Join(dir, "key.pem"),
		"-redis", "TLS:"+at, "-redis-password-file", filepath.Join(dir, "password"))
	s.KillOnCleanup(t)
	_, err = daemons.Start(t.Context(), daemons.Cluster{s})
	testutil.OK(t, err)
	c, err := dialTLS(t, at, config)
	testutil.OK(t, err)
	c.Want("GET k", noAuth)
	c.Must("AUTH sesame", "SET k v")
}
