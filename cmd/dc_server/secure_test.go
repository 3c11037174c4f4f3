package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// certificates creates a CA and returns its directory. For each entry of the map, it also issues a certificate with
// that name and role, valid for 127.0.0.1.
func certificates(t *testing.T, of map[string]tlsconf.Role) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "ca")
	testutil.OK(t, tlsconf.InitCA(dir, "test", time.Now()))
	for name, role := range of {
		renew(t, dir, role, name)
	}
	return dir
}

func renew(t *testing.T, dir string, role tlsconf.Role, name string) {
	t.Helper()
	r := tlsconf.Request{Role: role, Name: name, Hosts: []string{"127.0.0.1"}, Force: true}
	if _, err := tlsconf.NewCert(dir, r, time.Now()); err != nil {
		t.Fatal(err)
	}
}

// clientTLS returns a TLS client configuration that presents the certificate called name from the CA directory dir.
func clientTLS(t *testing.T, dir, name string) *wire.TLS {
	t.Helper()
	s, err := tlsconf.Load(tlsconf.Dir(filepath.Join(dir, name)), slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	return &wire.TLS{Explain: tlsconf.Explain,
		Config: s.Client(tlsconf.ClientOptions{Host: "127.0.0.1", Roles: []tlsconf.Role{tlsconf.Node}})}
}

func addAndGet(t *testing.T, at wire.Address) error {
	t.Helper()
	c, err := client.Dial(at.String(), client.WithDialer(at.Dial))
	if err != nil {
		return err
	}
	defer c.Close()
	id := []byte(t.Name())
	if err := c.Add(t.Context(), id, []byte("data"), time.Minute); err != nil && err != wire.MatchingSession {
		return err
	}
	_, err = c.Get(t.Context(), id)
	return err
}

// TestClientsOverTLS checks that a client needs a certificate with an accepted role and, if -tls-allow is set, one of
// the listed names.
func TestClientsOverTLS(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node, "web1": tlsconf.Client,
			"web2": tlsconf.Client, "me": tlsconf.Admin, "watch": tlsconf.Monitor})
		p := start(t, "-memory", "-listen", "TLS:127.0.0.1:0", "-certs", filepath.Join(dir, "n1"), "-tls-allow",
			"web1,me,n1")
		at := testutil.Address(t, "TLS:"+p.clients[0])
		for name, want := range map[string]string{
			"web1": "", "me": "", "n1": "", "web2": "refused our certificate", "watch": "refused our certificate"} {
			err := addAndGet(t, at.WithTLS(clientTLS(t, dir, name)))
			if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("%s: %v", name, err)
			}
		}
		none, err := tlsconf.Load(tlsconf.Files{CA: filepath.Join(dir, "ca.pem")}, slog.New(slog.DiscardHandler))
		testutil.OK(t, err)
		bare := &wire.TLS{Explain: tlsconf.Explain, Config: none.Client(tlsconf.ClientOptions{Roles: tlsconf.Roles})}
		if err := addAndGet(t, at.WithTLS(bare)); err == nil ||
			!strings.Contains(err.Error(), "requires a client certificate, but none is configured") {
			t.Errorf("without a certificate: %v", err)
		}
		if err := addAndGet(t, testutil.Address(t, "IP:"+p.clients[0])); !errors.Is(err, client.ErrLost) {
			t.Errorf("without TLS: %v", err)
		}
		for _, line := range []string{"client/web2 has the wrong name: expected web1, me, n1",
			"monitor/watch has the wrong role",
			"the peer has no certificate", "the peer does not speak TLS"} {
			testutil.Eventually(t, "the log says: "+line, func() bool { return strings.Contains(p.Log.String(), line) })
		}
	})
}

// TestAdminOverTLS checks the permissions of each certificate role on the admin listener: monitors can read, admins can
// make changes, and clients are rejected.
func TestAdminOverTLS(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node, "me": tlsconf.Admin,
			"watch": tlsconf.Monitor, "web1": tlsconf.Client})
		p := start(t, "-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", t.TempDir(), "-admin", "TLS:127.0.0.1:0",
			"-certs", filepath.Join(dir, "n1"))
		at := testutil.Address(t, "TLS:"+p.admins[0])
		as := func(name string) *admin.Client {
			c := admin.NewClient(at.WithTLS(clientTLS(t, dir, name)).Dial)
			t.Cleanup(c.Close)
			return c
		}
		if s, err := as("watch").Status(t.Context()); err != nil || s.Certificate != "distcache://test/node/n1" ||
			s.Expires == nil {
			t.Errorf("a monitor's status: %+v, %v", s, err)
		}
		if err := as("watch").Grant(t.Context(), "n2"); err == nil ||
			!strings.Contains(err.Error(), "a certificate with the role monitor may only read") {
			t.Errorf("a monitor's change: %v", err)
		}
		if err := as("me").Grant(t.Context(), "n2"); err != nil {
			t.Errorf("an admin's change: %v", err)
		}
		if _, err := as("web1").Status(t.Context()); err == nil ||
			!strings.Contains(err.Error(), "refused our certificate") {
			t.Errorf("a client at the admin listener: %v", err)
		}
		web := webClient(t, clientTLS(t, dir, "watch").Config)
		for _, path := range []string{"/metrics", "/", "/v1/overview", "/v1/figures"} {
			resp, err := web.Get("https://" + p.admins[0] + path)
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %v, %v", path, resp, err)
			}
		}
	})
}

// TestCheckCertificateHost checks that -check fails if the certificate does not cover the host that a listener uses.
func TestCheckCertificateHost(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		certs := filepath.Join(certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node}), "n1")
		for listen, ok := range map[string]bool{"TLS:127.0.0.1:1": true, "TLS:1": true, "TLS:127.0.0.2:1": false} {
			args := []string{"-check", "-memory", "-listen", listen, "-certs", certs}
			err := run(t.Context(), args, io.Discard, io.Discard)
			if (err == nil) != ok || !ok && !strings.Contains(err.Error(), "not for 127.0.0.2") {
				t.Errorf("%s: %v", listen, err)
			}
		}
	})
}

// TestCertificateIsReplacedUnderLoad checks that the server uses a new certificate soon after its files change, without
// closing connections or failing requests.
func TestCertificateIsReplacedUnderLoad(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node, "web1": tlsconf.Client})
		p := start(t, "-memory", "-listen", "TLS:127.0.0.1:0", "-certs", filepath.Join(dir, "n1"))
		at := testutil.Address(t, "TLS:"+p.clients[0]).WithTLS(clientTLS(t, dir, "web1"))
		serial := func() string {
			nc, err := at.Dial(t.Context())
			testutil.OK(t, err)
			defer nc.Close()
			state := nc.(interface{ ConnectionState() tls.ConnectionState }).ConnectionState()
			return fmt.Sprint(state.PeerCertificates[0].SerialNumber)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var load sync.WaitGroup
		for i := range 4 {
			load.Go(func() {
				c, err := client.Dial(at.String(), client.WithDialer(at.Dial))
				if err != nil {
					t.Error(err)
					return
				}
				defer c.Close()
				for n := 0; ctx.Err() == nil; n++ {
					if err := c.Add(t.Context(), fmt.Appendf(nil, "%d-%d", i, n), []byte("data"),
						time.Minute); err != nil {
						t.Errorf("request %d: %v", n, err)
						return
					}
					time.Sleep(100 * time.Millisecond)
					if n%10 == 0 { // also open new connections regularly
						if err := addAndGet(t, at); err != nil {
							t.Errorf("a new connection: %v", err)
							return
						}
					}
				}
			})
		}
		before := serial()
		renew(t, dir, tlsconf.Node, "n1")
		testutil.Eventually(t, "the new certificate is in use", func() bool { return serial() != before })
		cancel()
		load.Wait()
	})
}

// TestWarnsOfPlaintextListener checks that a listener without TLS causes a warning unless it is on a loopback address.
func TestWarnsOfPlaintextListener(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for listen, warned := range map[string]bool{"IP:127.0.0.1:0": false, "IP:0": true} {
			out := new(testutil.Buffer)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- run(ctx, []string{"-memory", "-listen", listen}, out, out) }()
			testutil.Eventually(t, "it has started", func() bool {
				return strings.Contains(out.String(), "msg=started")
			})
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
			if n := strings.Count(out.String(), "traffic on this address is unencrypted"); (n == 1) != warned || n > 1 {
				t.Errorf("%s: %d warnings", listen, n)
			}
		}
	})
}
