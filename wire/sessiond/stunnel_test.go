package sessiond_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/sessiond"
)

// TestStunnel checks that a TLS session created through one stunnel process can be resumed through another.
func TestStunnel(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "stunnel4", "openssl")
	dir := t.TempDir()
	certificate := filepath.Join(dir, "cert.pem")
	out, err := exec.Command("openssl", "req", "-x509", "-subj", "/CN=localhost", "-days", "2", "-nodes",
		"-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
		"-keyout", filepath.Join(dir, "key.pem"), "-out", certificate).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	behind := testutil.Listen(t, "tcp")
	go func() {
		for {
			c, err := behind.Accept()
			if err != nil {
				return
			}
			io.WriteString(c, "hello\n")
			c.Close()
		}
	}()
	for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
		t.Run(version, func(t *testing.T) {
			s, addr := start(t, sessiond.Config{})
			var tunnels []string
			for range 2 {
				tunnels = append(tunnels, startStunnel(t, dir, version, behind.Addr(), addr.String()))
			}
			session := filepath.Join(dir, version)
			first := connect(t, tunnels[0], "-sess_out", session)
			if !strings.Contains(first, "New, "+version) {
				t.Fatalf("no new session:\n%s", first)
			}
			// Retry, because stunnel waits only about 5 ms for the cache, which may be too short on a busy machine.
			testutil.Until(t, func() error {
				second := connect(t, tunnels[1], "-sess_in", session)
				if !strings.Contains(second, "Reused, "+version) {
					return fmt.Errorf("not resumed; %+v\n%s", s.Stats(), second)
				}
				return nil
			})
		})
	}
}

// connect makes a TLS connection to addr with "openssl s_client", and returns that command's output.
func connect(t *testing.T, addr string, more ...string) string {
	t.Helper()
	args := append([]string{"s_client", "-connect", addr, "-ign_eof"}, more...)
	out, err := exec.CommandContext(t.Context(), "openssl", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// startStunnel starts a stunnel process with session tickets disabled, and returns its listening address.
func startStunnel(t *testing.T, dir, version string, behind net.Addr, sessions string) string {
	addrs, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	file := filepath.Join(t.TempDir(), "stunnel.conf")
	testutil.OK(t, os.WriteFile(file, fmt.Appendf(nil, `foreground = yes
pid =
[test]
accept = %s
connect = %s
cert = %s/cert.pem
key = %s/key.pem
sslVersion = %s
options = NO_TICKET
sessiond = %s
`, addrs[0], behind, dir, dir, version, sessions), 0o600))
	cmd := exec.Command("stunnel4", file)
	var log testutil.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	testutil.OK(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("stunnel:\n%s", log.String())
		}
	})
	testutil.Until(t, func() error {
		c, err := net.Dial("tcp", addrs[0])
		if err == nil {
			c.Close()
		}
		return err
	})
	return addrs[0]
}
