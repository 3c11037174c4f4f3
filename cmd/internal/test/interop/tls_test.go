package interop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// host is the host name in the test servers' certificate.
const host = "interop.test"

var certifying sync.Mutex

// certificateFile returns the path of the certificate that all test servers share.
func certificateFile() string { return filepath.Join(scratch, "cert.pem") }
func certificateKey() string  { return filepath.Join(scratch, "key.pem") }
func bothFile() string        { return filepath.Join(scratch, "both.pem") }

// makeCertificate creates the certificate that all test servers share, unless it already exists.
func makeCertificate(t *testing.T) {
	t.Helper()
	certifying.Lock()
	defer certifying.Unlock()
	if exists(certificateFile()) {
		return
	}
	newCertificate(t, certificateFile(), certificateKey())
	certificate, err := os.ReadFile(certificateFile())
	testutil.OK(t, err)
	key, err := os.ReadFile(certificateKey())
	testutil.OK(t, err)
	testutil.OK(t, os.WriteFile(bothFile(), append(certificate, key...), 0o600))
}

func newCertificate(t *testing.T, certificate, key string) {
	t.Helper()
	output(t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
		"-days", "2", "-subj", "/CN="+host, "-keyout", key, "-out", certificate)
}

// comma converts HOST:PORT to HOST,PORT, the form that nghttpx expects.
func comma(at string) string { return strings.Replace(at, ":", ",", 1) }

// A client describes one way to run "openssl s_client".
type client struct {
	name    string
	options []string
	// say is a request to send after the handshake. With TLS 1.3, the session ticket arrives with the response.
	say string
}

// page is a minimal HTTP request.
const page = "GET / HTTP/1.0\r\n\r\n"

// browsers lists a TLS 1.2 client and a TLS 1.3 client. Both resume by whichever method the server offers.
var browsers = []client{{"TLS 1.2", []string{"-tls1_2"}, page}, {"TLS 1.3", []string{"-tls1_3"}, page}}

// withoutTicket is a client that resumes by session ID, which only TLS 1.2 supports.
var withoutTicket = client{"TLS 1.2", []string{"-tls1_2", "-no_ticket"}, page}

// tls returns a function that creates one user scenario (visit) per client. In each scenario, the client gets a TLS
// session from one server instance and resumes it at the other.
func tls(name string, clients ...client) func(*testing.T, [2]string, [2]endpoints) []*visit {
	return func(t *testing.T, at [2]string, _ [2]endpoints) (all []*visit) {
		for _, c := range clients {
			session := filepath.Join(t.TempDir(), "session")
			all = append(all, &visit{
				name: name + ", " + c.name,
				write: func(ctx context.Context) error {
					resumed, err := c.handshake(ctx, at[0], "", session+".new")
					if err != nil {
						return err
					}
					if resumed {
						return errors.New("a new session was resumed")
					}
					if info, err := os.Stat(session + ".new"); err != nil || info.Size() == 0 {
						return fmt.Errorf("the server issued no session: %v", err)
					}
					return os.Rename(session+".new", session)
				},
				lookup: func(ctx context.Context) (bool, error) { return c.handshake(ctx, at[1], session, "") },
			})
		}
		return all
	}
}

// handshake connects with "openssl s_client" and reports whether a TLS session was resumed. It offers the session saved
// in the file named by the parameter "in", and saves the new session in the file named by "out". Either name may be
// empty.
func (c client) handshake(ctx context.Context, at, in, out string) (resumed bool, err error) {
	cmd := c.command(ctx, at, in, out)
	said, err := cmd.CombinedOutput()
	text := string(said)
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case strings.Contains(text, "\nReused, TLS"):
		return true, nil
	case strings.Contains(text, "\nNew, TLS"):
		return false, nil
	}
	return false, fmt.Errorf("%s: %w\n%s", cmd, err, text)
}

// command returns the command that connects to the server. The parameters are those of handshake.
func (c client) command(ctx context.Context, at, in, out string) *exec.Cmd {
	args := append([]string{"s_client", "-connect", at, "-servername", host, "-ign_eof"}, c.options...)
	if network(at) == "unix" {
		args[1] = "-unix"
	}
	if in != "" {
		args = append(args, "-sess_in", in)
	}
	if out != "" {
		args = append(args, "-sess_out", out)
	}
	cmd := exec.CommandContext(ctx, "openssl", args...)
	cmd.Stdin = strings.NewReader(c.say)
	return cmd
}
