package main

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// TestPeerDenyCoversEveryListener checks that a denied name is refused on each kind of TLS address, whatever its role,
// and that another node's certificate is still served there.
func TestPeerDenyCoversEveryListener(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := certificates(t, map[string]tlsconf.Role{
			"n1": tlsconf.Node, "n2": tlsconf.Node, "n3": tlsconf.Node, "n4": tlsconf.Admin})
		at := []string{"127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003", "127.0.0.1:9004"}
		start(t, "-node", "n1", "-data", t.TempDir(), "-certs", filepath.Join(dir, "n1"), "-peer-deny", "n3,n4",
			"-listen", "TLS:"+at[0], "-admin", "TLS:"+at[1], "-redis", "TLS:"+at[2], "-memcached", "TLS:"+at[3])
		for name, want := range map[string]bool{"n2": true, "n3": false, "n4": false} {
			config := clientTLS(t, dir, name)
			for flag, served := range map[string]bool{
				"-listen":    addAndGet(t, testutil.Address(t, "TLS:"+at[0]).WithTLS(config)) == nil,
				"-admin":     askOverTLS(t, at[1], config.Config, "GET /v1/status HTTP/1.0\r\n\r\n") != "",
				"-redis":     askOverTLS(t, at[2], config.Config, "PING\r\n") != "",
				"-memcached": askOverTLS(t, at[3], config.Config, "version\r\n") != "",
			} {
				if served != want {
					t.Errorf("%s on %s: served: %t, want %t", name, flag, served, want)
				}
			}
		}
	})
}

// askOverTLS sends request on a new connection. It returns the first line of the response, or "" if the server refuses
// the connection.
func askOverTLS(t *testing.T, at string, config *tls.Config, request string) string {
	t.Helper()
	c := tls.Client(testutil.Dial(t, "tcp", at), config)
	defer c.Close()
	if _, err := io.WriteString(c, request); err != nil {
		return ""
	}
	line, _ := bufio.NewReader(c).ReadString('\n')
	return line
}

// flagsWithoutCA returns the flags that give a node a certificate, but no CA.
func flagsWithoutCA(t *testing.T) []string {
	files := tlsconf.Dir(filepath.Join(certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node}), "n1"))
	return []string{"-tls-cert", files.Cert, "-tls-key", files.Key}
}

// TestTLSWithoutCA checks that a listener which verifies no client causes a warning, and that the settings which
// restrict clients by name are then refused.
func TestTLSWithoutCA(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		flags := append(flagsWithoutCA(t), "-check", "-data", t.TempDir(), "-redis", "TLS:127.0.0.1:0")
		ca := filepath.Join(filepath.Dir(flags[1]), "ca.pem")
		for _, c := range []struct {
			flags   []string
			refusal string
			warns   bool
		}{
			{warns: true},
			{flags: []string{"-tls-allow", "web1"}, refusal: "-tls-allow needs -certs or -tls-ca"},
			{flags: []string{"-peer-deny", "n3"}, refusal: "-peer-deny needs -certs"},
			{flags: []string{"-tls-allow", "web1", "-peer-deny", "n3", "-tls-ca", ca}},
		} {
			var log testutil.Buffer
			err := run(t.Context(), slices.Concat(flags, c.flags), io.Discard, &log)
			if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%v: got the error %v, want %q", c.flags, err, c.refusal)
			}
			if strings.Contains(log.String(), "set -tls-ca") != c.warns {
				t.Errorf("%v: got the log %q, want a warning: %t", c.flags, log.String(), c.warns)
			}
		}
	})
}

// TestChangedPassword changes the password of a port that has TLS without client certificates, and tries the old one.
func TestChangedPassword(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const at = "127.0.0.1:6379"
		file := filepath.Join(t.TempDir(), "password")
		flags := append(flagsWithoutCA(t), "-data", t.TempDir(), "-redis", "TLS:"+at, "-redis-password-file", file)
		passwords := []string{"old", "new"}
		for _, valid := range passwords {
			testutil.OK(t, os.WriteFile(file, []byte(valid), 0o600))
			p := start(t, flags...)
			for _, tried := range passwords {
				reply := askOverTLS(t, at, &tls.Config{InsecureSkipVerify: true}, "AUTH "+tried+"\r\n")
				if (reply == "+OK\r\n") != (tried == valid) {
					t.Errorf("the %s password, while the %s one is valid: got %q", tried, valid, reply)
				}
			}
			testutil.OK(t, p.Stop())
		}
	})
}
