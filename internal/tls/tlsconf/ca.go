package tlsconf

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/atomicfile"
	"github.com/distcache/distcache/internal/base/nodename"
)

const (
	caLifetime = 10 * 365 * 24 * time.Hour
	// clockSkewAllowance is how far a new certificate is backdated, so that machines with slow clocks accept it.
	clockSkewAllowance = 10 * time.Minute

	// DefaultLife and MaxLife are the default and the maximum validity period of an issued certificate.
	DefaultLife = 365 * 24 * time.Hour
	MaxLife     = 825 * 24 * time.Hour

	caCert = "ca.pem"
	caKey  = "ca-key.pem"
)

// InitCA creates a certificate authority for cluster in dir, creating dir if necessary. It never overwrites a file.
func InitCA(dir, cluster string, now time.Time) error {
	if !nodename.Valid(cluster) {
		return fmt.Errorf("the cluster name must be %s, not %q", nodename.Rule, cluster)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	serial, err := newSerial()
	if err != nil {
		return err
	}
	t := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: cluster, Organization: []string{caOrganization}},
		NotBefore:             now.Add(-clockSkewAllowance),
		NotAfter:              now.Add(caLifetime),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return err
	}
	if err := writeKey(filepath.Join(dir, caKey), key, false); err != nil {
		return err
	}
	return writePEM(filepath.Join(dir, caCert), "CERTIFICATE", der, 0o644, false)
}

const caOrganization = "distcache CA"

// A Request describes the certificate that [NewCert] should issue.
type Request struct {
	Role  Role
	Name  string
	Hosts []string      // Hosts lists the DNS names and IP addresses that clients connect to.
	Life  time.Duration // Life is the validity period. Zero means DefaultLife.
	Force bool          // Force allows existing files to be replaced.
	Out   string        // Out is the directory for the files. If it is empty, they go to the CA's subdirectory Name.
}

// Dir returns the directory to which the CA in caDir writes the requested certificate.
func (r Request) Dir(caDir string) string { return cmp.Or(r.Out, filepath.Join(caDir, r.Name)) }

// NewCert issues a certificate signed by the CA in dir. It writes the certificate, its private key and the CA
// certificate to the directory r.Dir(dir), and returns the path of that directory.
func NewCert(dir string, r Request, now time.Time) (made string, err error) {
	if !nodename.Valid(r.Name) {
		return "", fmt.Errorf("the name must be %s, not %q", nodename.Rule, r.Name)
	}
	if err := r.Role.check(); err != nil {
		return "", err
	}
	if r.Life == 0 {
		r.Life = DefaultLife
	}
	if r.Life < time.Hour || r.Life > MaxLife {
		return "", fmt.Errorf("the validity period must be 1 hour to %d days, not %v", int(MaxLife.Hours()/24), r.Life)
	}
	// A certificate's directory gets its own ca.pem, which must not replace the CA's.
	switch _, err := os.Stat(filepath.Join(r.Dir(dir), caKey)); {
	case err == nil:
		return "", fmt.Errorf("%s holds a CA: write the certificate to another directory", r.Dir(dir))
	case !errors.Is(err, os.ErrNotExist):
		return "", err
	}
	caCertificate, signer, err := readCA(dir)
	if err != nil {
		return "", err
	}
	if now.After(caCertificate.NotAfter) {
		return "", fmt.Errorf("the CA in %s expired on %s: create a new CA with \"dc_admin certs init\"", dir,
			caCertificate.NotAfter.UTC().Format(time.DateOnly))
	}
	id := Identity{caCertificate.Subject.CommonName, r.Role, r.Name}
	t := &x509.Certificate{
		Subject:     pkix.Name{CommonName: r.Name, OrganizationalUnit: []string{string(r.Role)}},
		NotBefore:   now.Add(-clockSkewAllowance),
		NotAfter:    now.Add(r.Life),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	t.URIs = append(t.URIs, id.URI())
	// Allow the certificate to authenticate a server. Certificates with the role "client" get this usage too, because
	// the dc_client proxy may also accept TLS connections.
	if r.Role.serves() {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, h := range r.Hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else if validHost(h) {
			t.DNSNames = append(t.DNSNames, h)
		} else {
			return "", fmt.Errorf("a host must be a DNS name or an IP address without a port, not %q", h)
		}
	}
	if t.NotAfter.After(caCertificate.NotAfter) {
		t.NotAfter = caCertificate.NotAfter
	}
	if t.SerialNumber, err = newSerial(); err != nil {
		return "", err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.CreateCertificate(rand.Reader, t, caCertificate, key.Public(), signer)
	if err != nil {
		return "", err
	}
	return writeCert(r.Dir(dir), r.Force, der, key, caCertificate.Raw)
}

// writeCert writes the private key, the CA certificate and the certificate der to dir, and returns dir. The files are
// replaced one at a time, which is safe because a running program loads them only once all three match.
func writeCert(dir string, force bool, der []byte, key *ecdsa.PrivateKey, ca []byte) (string, error) {
	f := Dir(dir)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	if err := writeKey(f.Key, key, force); err != nil {
		return "", err
	}
	if err := writePEM(f.CA, "CERTIFICATE", ca, 0o644, force); err != nil {
		return "", err
	}
	return dir, writePEM(f.Cert, "CERTIFICATE", der, 0o644, force)
}

var dnsName = regexp.MustCompile(`^(\*\.)?` + dnsLabel + `(\.` + dnsLabel + `)*$`)

const dnsLabel = `[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?`

func validHost(h string) bool { return len(h) <= 253 && dnsName.MatchString(h) }

func readCA(dir string) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	f := Files{Cert: filepath.Join(dir, caCert), Key: filepath.Join(dir, caKey)}
	if _, err := os.Stat(f.Key); errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("there is no CA in %s: %s is missing", dir, caKey)
	}
	if err := CheckPrivate(f.Key, "a private key", 0); err != nil {
		return nil, nil, err
	}
	der, err := readPEM(f.Cert, "CERTIFICATE")
	if err != nil {
		return nil, nil, err
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", f.Cert, err)
	}
	if !c.IsCA || !nodename.Valid(c.Subject.CommonName) {
		return nil, nil, fmt.Errorf("%s is not a CA certificate with a cluster name as its subject", f.Cert)
	}
	key, err := readCAKey(f.Key)
	if err != nil {
		return nil, nil, err
	}
	k, ok := key.(*ecdsa.PrivateKey)
	if !ok || !k.PublicKey.Equal(c.PublicKey) {
		return nil, nil, fmt.Errorf("%s is not the key of the CA certificate %s", f.Key, f.Cert)
	}
	return c, k, nil
}

// readCAKey reads a private key in PKCS #8 form, as [InitCA] writes it, or in SEC 1 form, as Helm generates it.
func readCAKey(path string) (key any, err error) {
	der, err := readPEM(path, "EC PRIVATE KEY")
	if err == nil {
		key, err = x509.ParseECPrivateKey(der)
	} else if der, err = readPEM(path, "PRIVATE KEY"); err != nil {
		return nil, err
	} else {
		key, err = x509.ParsePKCS8PrivateKey(der)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// Info describes a certificate.
type Info struct {
	Identity            Identity
	Hosts               []string
	NotBefore, NotAfter time.Time
	Serial              string

	leaf *x509.Certificate
}

// Warnings returns the reasons why peers or clients would refuse the certificate. previous describes the certificate
// that it replaces, and is the zero Info if there is none.
func (i Info) Warnings(previous Info) (warnings []string) {
	add := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	if !permits(i.leaf, x509.ExtKeyUsageClientAuth) {
		add("the certificate lacks the extended key usage clientAuth, so nodes refuse its connections")
	}
	if i.Identity.Role == Node && !permits(i.leaf, x509.ExtKeyUsageServerAuth) {
		add("the certificate lacks the extended key usage serverAuth, so peers and clients refuse the node")
	}
	if i.Identity.Role == Node && len(i.Hosts) == 0 {
		add("the certificate names no host, so only other nodes accept it: proxies and clients need the HOST that " +
			"they connect to")
	}
	if previous.leaf == nil {
		return warnings
	}
	if lost := uncovered(i.leaf, previous.Hosts); len(lost) > 0 {
		add("the previous certificate was also valid for %s: a running server refuses the new one until it is "+
			"restarted", strings.Join(lost, ", "))
	}
	if previous.Identity != i.Identity {
		add("the previous certificate was for %s", previous.Identity)
	}
	if !bytes.Equal(previous.leaf.AuthorityKeyId, i.leaf.AuthorityKeyId) {
		add("the previous certificate was issued by another CA: machines that trust only that CA refuse the new one")
	}
	return warnings
}

// HostList returns the certificate's hosts separated by commas, or "no host" if it has none.
func (i Info) HostList() string {
	if len(i.Hosts) == 0 {
		return "no host"
	}
	return strings.Join(i.Hosts, ", ")
}

// Show returns information about the certificate in dir, a directory created by [NewCert].
func Show(dir string) (Info, error) {
	f := Dir(dir)
	der, err := readPEM(f.Cert, "CERTIFICATE")
	if err != nil {
		return Info{}, err
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return Info{}, fmt.Errorf("%s: %w", f.Cert, err)
	}
	id, err := IdentityOf(c)
	if err != nil {
		return Info{}, fmt.Errorf("%s: %w", f.Cert, err)
	}
	return Info{id, hosts(c), c.NotBefore.UTC(), c.NotAfter.UTC(), fmt.Sprintf("%x", c.SerialNumber), c}, nil
}

// hosts returns the DNS names and IP addresses that c is valid for.
func hosts(c *x509.Certificate) []string {
	list := append([]string{}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		list = append(list, ip.String())
	}
	return list
}

func newSerial() (*big.Int, error) {
	return rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
}

func writeKey(path string, key *ecdsa.PrivateKey, force bool) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return writePEM(path, "PRIVATE KEY", der, 0o600, force)
}

// writePEM atomically writes der to path as a PEM block of type kind. It replaces an existing file only if force is
// set, and then preserves the file's owner.
func writePEM(path, kind string, der []byte, mode fs.FileMode, force bool) error {
	old, err := os.Stat(path)
	if err == nil && !force {
		return fmt.Errorf("%s: %w", path, fs.ErrExist)
	}
	f, err := atomicfile.Create(path, mode)
	if err != nil {
		return err
	}
	defer f.Close()
	if old != nil {
		err = keepOwner(f.File, old)
	}
	if err = errors.Join(err, pem.Encode(f, &pem.Block{Type: kind, Bytes: der})); err != nil {
		return err
	}
	return f.Commit()
}

func readPEM(path, kind string) ([]byte, error) {
	b, err := readText(path, 0)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(b)
	if block == nil || block.Type != kind {
		return nil, fmt.Errorf("%s is not a PEM file with a %s", path, kind)
	}
	return block.Bytes, nil
}
