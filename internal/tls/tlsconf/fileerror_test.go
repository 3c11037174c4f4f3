package tlsconf

import (
	"cmp"
	"encoding/pem"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/textfiletest"
)

// TestCopiedFiles checks that PEM files still load after copying and pasting has changed their white space or encoding.
func TestCopiedFiles(t *testing.T) {
	f := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	clean := map[string][]string{}
	for _, path := range []string{f.Cert, f.Key, f.CA} {
		b, err := os.ReadFile(path)
		testutil.OK(t, err)
		clean[path] = strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	}
	rng := rand.New(rand.NewPCG(7, 8))
	for range 50 {
		for path, lines := range clean {
			if rng.IntN(2) == 0 { // indent the lines, as if they were copied from a configuration file
				lines = strings.Split("  "+strings.Join(lines, "\n  "), "\n")
			}
			testutil.OK(t, os.WriteFile(path, textfiletest.Dress(rng, lines), 0o600))
		}
		s, err := Load(f, slog.New(slog.DiscardHandler))
		if err != nil || s.Identity().Name != "n1" {
			t.Fatal(err)
		}
	}
}

// TestRemedies checks that each kind of problem with the certificate files produces its own error and advice.
func TestRemedies(t *testing.T) {
	dir, now := newCA(t, "prod"), time.Now()
	good := issueCert(t, dir, Request{Role: Node, Name: "n1", Hosts: []string{"10.0.0.1"}}, now)
	second := issueCert(t, dir, Request{Role: Node, Name: "n2"}, now)
	monitor := issueCert(t, dir, Request{Role: Monitor, Name: "m"}, now)
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		testutil.OK(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	block := func(path string) []byte {
		b, err := os.ReadFile(path)
		testutil.OK(t, err)
		p, _ := pem.Decode(b)
		return p.Bytes
	}
	with := func(change func(*Files)) Files { f := good; change(&f); return f }
	for name, c := range map[string]struct {
		files     Files
		at        time.Time
		err, cure string
	}{
		"the CA's directory": {Dir(dir), now, "key.pem", "is the CA's own directory. Use one of the " +
			"certificate directories"},
		"no directory": {Dir("/nowhere/certs"), now, "/nowhere/certs/ca.pem", "There is no directory " +
			"/nowhere/certs"},
		"one is missing": {with(func(f *Files) { f.CA = filepath.Join(dir, "n1", "..", "m", "gone", "ca.pem") }), now,
			"ca.pem", "There is no directory"},
		"another's key": {with(func(f *Files) { f.Key = second.Key }), now, "is not the key of the certificate",
			"copy both again"},
		"expired": {good, now.Add(2 * DefaultLife), "expired on",
			`"dc_admin certs new -force CA node n1 10.0.0.1", where CA is`},
		"in binary": {with(func(f *Files) { f.Cert = write("cert.der", string(block(good.Cert))) }), now, "DER",
			"openssl x509 -inform DER"},
		"with a passphrase": {with(func(f *Files) {
			f.Key = write("locked.pem", string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY",
				Bytes: []byte("x")})))
		}), now, "encrypted with a passphrase", "openssl pkey"},
		"two certificates": {with(func(f *Files) {
			f.Key = write("key.pem2", string(pem.EncodeToMemory(&pem.Block{
				Type: "CERTIFICATE", Bytes: block(good.Cert)})))
		}), now, "has no private key", "Copy the files again"},
	} {
		_, err := load(c.files, slog.New(slog.DiscardHandler), func() time.Time { return c.at })
		if err == nil || !strings.Contains(err.Error(), c.err) || !strings.Contains(Remedy(err), c.cure) {
			t.Errorf("%s: got error %v with remedy %q, want %q with remedy %q", name, err, Remedy(err), c.err, c.cure)
		}
	}
	s, err := Load(monitor, slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	for _, err := range []error{s.CanServe(), (Nodes{Source: s}).Check("m")} {
		if !strings.Contains(Remedy(err), `certs new -force CA node m HOST"`) {
			t.Errorf("error %v has remedy %q, want a command that issues a node certificate", err, Remedy(err))
		}
	}
}

// TestRemedyForUnreadableFiles checks that the error for an unreadable certificate directory suggests a chown command.
// This happens when root copies the files for a service user.
func TestRemedyForUnreadableFiles(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root reads everything: run this test as another user")
	}
	f := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	dir := filepath.Dir(f.Cert)
	t.Cleanup(func() { testutil.OK(t, os.Chmod(dir, 0o700)) })
	testutil.OK(t, os.Chmod(dir, 0))
	_, err := Load(f, slog.New(slog.DiscardHandler))
	if want := `"chown -R ` + UserName(0) + " " + dir + `"`; !strings.Contains(Remedy(err), want) {
		t.Errorf("error %v has remedy %q, want %s", err, Remedy(err), want)
	}
}

// TestRemedyKeepsTheServicesKey checks the advice for root, and for an operator, who validate a service's settings.
func TestRemedyKeepsTheServicesKey(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("changing a file's owner requires root")
	}
	const service, operator = 65534, 65533
	f := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	f.Dir, f.User = filepath.Dir(f.Key), operator
	denied := &fs.PathError{Path: f.Key, Err: fs.ErrPermission}
	for owner, want := range map[int]bool{service: true, operator: false, 0: false} {
		testutil.OK(t, errors.Join(os.Chown(f.Key, owner, -1), os.Chown(f.Dir, owner, -1)))
		failures := []error{ExplainOpenError(denied, f.Key, operator), f.adviseOwningDir(denied)}
		if owner == service {
			failures = append(failures, CheckPrivate(f.Key, "a private key", 0))
		}
		for _, err := range failures {
			if strings.Contains(Remedy(err), "runuser -u "+UserName(owner)) != want {
				t.Errorf("user %d owns the key: error %v has the remedy %q", owner, err, Remedy(err))
			}
		}
	}
}

// TestRemedyForAServiceWithAnOperatorsFiles checks the advice for a service that cannot read files which an operator
// has copied. The program cannot tell a service from an operator, so the advice must depend on the service's user.
func TestRemedyForAServiceWithAnOperatorsFiles(t *testing.T) {
	const service = 65533
	f := issueCert(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	f.Dir, f.User = filepath.Dir(f.Key), service
	operator := cmp.Or(os.Geteuid(), 65534)
	testutil.OK(t, os.Chown(f.Dir, operator, -1))
	remedy := Remedy(f.adviseOwningDir(&fs.PathError{Path: f.Key, Err: fs.ErrPermission}))
	condition := "a service that runs as " + UserName(operator) + ", keep its owner"
	otherwise := `Otherwise run "chown -R ` + UserName(service) + " "
	if !strings.Contains(remedy, condition) || !strings.Contains(remedy, otherwise) {
		t.Errorf("got the remedy %q, want %q and %q", remedy, condition, otherwise)
	}
}
