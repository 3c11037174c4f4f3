package tlsconf

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/textfile"
)

// A FileError is a file with a secret or a certificate that can't be used, and what to do about it.
type FileError struct {
	Err  error
	Cure string // in sentences
}

func (e *FileError) Error() string { return e.Err.Error() }
func (e *FileError) Unwrap() error { return e.Err }

func cure(err error, format string, args ...any) error {
	return &FileError{err, fmt.Sprintf(format, args...)}
}

// Cure is what to do about an error of this package, as far as it says that.
func Cure(err error) string {
	var bad *FileError
	if errors.As(err, &bad) {
		return bad.Cure
	}
	return ""
}

// Private refuses a file with a secret that others could have read. what is the secret: "a private key". uid is whom
// this process will run as; 0: as whom it runs now.
func Private(path, what string, uid int) error {
	fi, err := os.Stat(path)
	if err != nil {
		return Unreadable(err, path, uid)
	}
	uid = cmp.Or(uid, os.Geteuid())
	of, known := owner(fi)
	if mode := fi.Mode().Perm(); mode&^keyMode(of, uid) != 0 {
		return cure(fmt.Errorf("%s can be read or changed by others (mode %04o): %s needs mode 0600", path, mode, what),
			`"chmod 600 %s" shuts them out.`, path)
	}
	if known && of != 0 && of != uid {
		return cure(fmt.Errorf("%s belongs to user %d: %s needs to be root's, or user %d's, who runs this program",
			path, of, what, uid), `"chown %s %s", as root, gives it to that user.`, UserName(uid), path)
	}
	return nil
}

// keyMode is the most that a private key's mode may allow. A user may read a key of root's as a member of its group:
// that is how a secret of Kubernetes reaches a container whose user is not root.
func keyMode(owner, user int) os.FileMode {
	if owner == 0 && user != 0 {
		return 0o640
	}
	return 0o600
}

// UserName is what chown takes for a user. uid is as for [Private].
func UserName(uid int) string {
	id := strconv.Itoa(cmp.Or(uid, os.Geteuid()))
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

// Unreadable adds to the error of opening a file what would make it readable. uid is as for [Private].
func Unreadable(err error, path string, uid int) error {
	dir := filepath.Dir(path)
	who := UserName(uid)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return cure(err, "%s", missing(path))
	case !errors.Is(err, fs.ErrPermission):
		return err
	}
	shut := path // what this user may not enter or read
	for _, e := os.Stat(shut); errors.Is(e, fs.ErrPermission) && shut != filepath.Dir(shut); _, e = os.Stat(shut) {
		shut = filepath.Dir(shut)
	}
	switch {
	case shut != path && shut != dir:
		return cure(err, "This program runs as the user %s, who may not enter %s. Copy the files to a directory "+
			`outside it, and let "chown -R %[1]s", as root, give them to that user.`, who, shut)
	case shut == path && !ofDir(path):
		return cure(err, `This program runs as the user %s: "chown %[1]s %s", as root, lets it read the file.`,
			who, path)
	}
	return cure(err, `This program runs as the user %s: "chown -R %[1]s %s", as root, lets it read the files there.`,
		who, dir)
}

// ofDir tells whether a file is named like one in a directory that the CA has made.
func ofDir(path string) bool {
	f := Dir(filepath.Dir(path))
	return path == f.Cert || path == f.Key || path == f.CA
}

// missing says what to do about a file that is not there.
func missing(path string) string {
	dir := filepath.Dir(path)
	_, noDir := os.Stat(dir)
	_, noCA := os.Stat(filepath.Join(dir, caKey))
	switch {
	case !ofDir(path):
		return fmt.Sprintf("Make %s first, or give the path of the file that is meant.", path)
	case noDir != nil:
		return fmt.Sprintf(`There is no directory %s. "dc_admin certs new" makes one: copy it to this machine.`, dir)
	case noCA == nil:
		made, _ := filepath.Glob(filepath.Join(dir, "*", filepath.Base(Dir("").Cert)))
		for i := range made {
			made[i] = filepath.Dir(made[i])
		}
		if len(made) > 0 {
			return fmt.Sprintf("%s is the CA's own directory. The certificates that it made are in %s: one of these "+
				"is meant.", dir, strings.Join(made[:min(len(made), 5)], ", "))
		}
		return fmt.Sprintf(`%s is the CA's own directory: "dc_admin certs new %[1]s ROLE NAME HOST" makes a `+
			"certificate in %[1]s/NAME.", dir)
	}
	return fmt.Sprintf(`cert.pem, key.pem and ca.pem belong together, as "dc_admin certs new" makes them: copy all `+
		"three to %s.", dir)
}

// readText reads a PEM file, however it was copied.
func readText(path string, uid int) ([]byte, error) {
	b, err := textfile.Load(path)
	if err != nil {
		return nil, Unreadable(err, path, uid)
	}
	if len(b) > 2 && b[0] == 0x30 && b[1] >= 0x80 { // ASN.1: a sequence
		return nil, cure(fmt.Errorf("%s is in the binary form, DER, and PEM is needed", path),
			`"openssl x509 -inform DER -in %s -out FILE" converts a certificate, "openssl pkey" a key.`, path)
	}
	defer clear(b)
	clean, err := textfile.Decode(b)
	if err != nil {
		return nil, textfile.WithPath(path, err)
	}
	return textfile.Trim(clean), nil
}

// misfit says why a certificate and a key can't be used together.
func misfit(f Files, cert, key []byte, err error) error {
	certified, _ := pem.Decode(cert)
	secret, _ := pem.Decode(key)
	const again = `Copy the files again that "dc_admin certs new" has made.`
	switch {
	case certified == nil || !bytes.Contains(cert, []byte("-----BEGIN CERTIFICATE-----")):
		return cure(fmt.Errorf("%s has no certificate: %w", f.Cert, err), again)
	case secret == nil || !bytes.Contains(key, []byte("PRIVATE KEY-----")):
		return cure(fmt.Errorf("%s has no private key: %w", f.Key, err), again)
	case bytes.Contains(key, []byte("ENCRYPTED")):
		return cure(fmt.Errorf("%s is encrypted with a passphrase, which a service can't type", f.Key),
			`"openssl pkey -in %s -out FILE" writes it without one.`, f.Key)
	case !parses(secret.Bytes):
		return cure(fmt.Errorf("%s is damaged: %w", f.Key, err), again)
	}
	if _, bad := x509.ParseCertificate(certified.Bytes); bad != nil {
		return cure(fmt.Errorf("%s is damaged: %w", f.Cert, bad), again)
	}
	return cure(fmt.Errorf("%s is not the key of the certificate %s", f.Key, f.Cert),
		"The two are made together, and one of them was replaced alone: copy both again.")
}

// parses tells whether a private key is one, in any of the forms that crypto/tls takes.
func parses(der []byte) bool {
	_, err8 := x509.ParsePKCS8PrivateKey(der)
	_, err1 := x509.ParsePKCS1PrivateKey(der)
	_, errEC := x509.ParseECPrivateKey(der)
	return err8 == nil || err1 == nil || errEC == nil
}

// expired is the error for a certificate whose time is over.
func expired(c *x509.Certificate) error {
	err := fmt.Errorf("the certificate has expired on %s", c.NotAfter.UTC().Format(time.RFC3339))
	id, _ := IdentityOf(c)
	return cure(err, "%s makes another: copy its three files to the place of these.", id.command(hosts(c)...))
}

// command is how dc_admin makes a certificate.
func (i Identity) command(hosts ...string) string {
	words := append([]string{`"dc_admin certs new -force CA`, string(i.Role), i.Name}, hosts...)
	return strings.Join(words, " ") + `", where CA is the CA's directory,`
}
