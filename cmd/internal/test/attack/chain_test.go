package attack

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"io"
	"math/big"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// expensiveChain returns an invalid certificate chain that is expensive to verify. Its leaf appears to be signed by any
// of n fake CA certificates, and ruling out each of them takes an operation with an 8192-bit RSA key.
func expensiveChain(t *testing.T, n int) tls.Certificate {
	t.Helper()
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	signer, err := rsa.GenerateKey(rand.Reader, 2048)
	testutil.OK(t, err)
	ca := x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour),
		Subject:  pkix.Name{CommonName: "ours", Organization: []string{"distcache CA"}},
		NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, &ca, &ca, own.Public(), signer)
	testutil.OK(t, err)
	// Give the leaf a signature of the right length for an 8192-bit key.
	var leaf struct {
		Body      asn1.RawValue
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}
	if _, err := asn1.Unmarshal(der, &leaf); err != nil {
		t.Fatal(err)
	}
	leaf.Signature = asn1.BitString{Bytes: append(make([]byte, 1023), 2), BitLength: 8192}
	if der, err = asn1.Marshal(leaf); err != nil {
		t.Fatal(err)
	}
	sent := tls.Certificate{PrivateKey: own, Certificate: [][]byte{der}}
	modulus := new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), 8192), big.NewInt(1))
	ca.IsCA = true
	for i := range n {
		ca.SerialNumber = big.NewInt(int64(i + 2))
		der, err := x509.CreateCertificate(rand.Reader, &ca, &ca, &rsa.PublicKey{N: modulus, E: 1<<31 - 1}, own)
		testutil.OK(t, err)
		sent.Certificate = append(sent.Certificate, der)
	}
	return sent
}

// TestCostlyCertificates checks that a node rejects a chain of 101 certificates because of its length, so that an
// unauthenticated peer cannot make the node spend much CPU time on verification.
func TestCostlyCertificates(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	victim, sent := cluster.servers[0], expensiveChain(t, 100)
	cfg := &tls.Config{InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &sent, nil }}
	was, err := victim.Usage()
	testutil.OK(t, err)
	n := 0
	attackUntilLogged(t, victim, func() {
		for range 20 {
			c := tls.Client(dial(t, "tcp", victim.Peer), cfg)
			_, _ = io.ReadAll(c) // the node rejects the handshake
			n++
		}
	}, "connection refused", "the chain has 101 certificates, but the limit is 4")
	is, err := victim.Usage()
	testutil.OK(t, err)
	t.Logf("%d handshakes used %v of CPU time each", n, (is.CPU-was.CPU)/time.Duration(n))
}
