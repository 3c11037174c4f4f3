package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// TestRoleOfCertificate checks that -check rejects a certificate with the monitor role, because every server would
// refuse it.
func TestRoleOfCertificate(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ca := t.TempDir()
		testutil.OK(t, tlsconf.InitCA(ca, "test", time.Now()))
		for role, want := range map[tlsconf.Role]int{tlsconf.Client: 0, tlsconf.Monitor: 2} {
			dir, err := tlsconf.NewCert(ca, tlsconf.Request{Role: role, Name: string(role), Life: time.Hour},
				time.Now())
			testutil.OK(t, err)
			args := []string{"-check", "-server", "TLS:cache1:9001", "-certs", dir, "-listen", "UNIX:" + ca + "/own"}
			var said strings.Builder
			if got := config.Exit(program, run(t.Context(), args, io.Discard, io.Discard), &said); got != want {
				t.Errorf("%s: unexpected exit status %d, output: %s", role, got, &said)
			}
		}
	})
}
