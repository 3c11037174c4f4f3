package main

import (
	"crypto/tls"
	"io"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire/store"
)

// TestTLSAllowRefusesOtherNames checks the only way to lock a certificate out of a proxy's TLS listener.
func TestTLSAllowRefusesOtherNames(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		ca, socket := filepath.Join(dir, "ca"), filepath.Join(dir, "server")
		testutil.OK(t, tlsconf.InitCA(ca, "test", time.Now()))
		issue := func(name string) string {
			r := tlsconf.Request{Role: tlsconf.Client, Name: name, Hosts: []string{"127.0.0.1"}}
			made, err := tlsconf.NewCert(ca, r, time.Now())
			testutil.OK(t, err)
			return made
		}
		memory := store.NewMemory(0)
		defer memory.Close()
		serve(t, socket, memory)
		p := start(t, "-server", "UNIX:"+socket, "-redis", "TLS:127.0.0.1:0", "-certs", issue("proxy"),
			"-tls-allow", "app")
		for name, want := range map[string]bool{"app": true, "stolen": false} {
			source, err := tlsconf.Load(tlsconf.Dir(issue(name)), slog.New(slog.DiscardHandler))
			testutil.OK(t, err)
			config := source.Client(tlsconf.ClientOptions{Roles: tlsconf.Roles})
			c := tls.Client(connect(t, p, "tcp", "listening for clients of Redis"), config)
			_, err = io.WriteString(c, "PING\r\n")
			if err == nil {
				_, err = c.Read(make([]byte, 1))
			}
			if (err == nil) != want {
				t.Errorf("%s: got the error %v, want a reply: %t", name, err, want)
			}
		}
	})
}
