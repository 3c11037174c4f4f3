package frontend

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func wantRefusal(t *testing.T, args string, err error, want string) {
	t.Helper()
	var usage *config.UsageError
	isRefused := errors.As(err, &usage) && strings.HasPrefix(err.Error(), want+": anyone who can reach")
	if want == "" && err != nil || want != "" && !isRefused {
		t.Errorf("%s: got %v, want a refusal of %q", args, err, want)
	}
}

func TestOpenAddressesAreRefused(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	testutil.OK(t, os.WriteFile(password, []byte("secret\n"), 0o600))
	for args, want := range map[string]string{
		"-redis :1":                                                 "-redis IP:1",
		"-redis 127.0.0.1:1,0.0.0.0:2":                              "-redis IP:0.0.0.0:2",
		"-memcached host:1":                                         "-memcached IP:host:1",
		"-redis :1 -insecure-clients=0":                             "-redis IP:1",
		"-redis TLS:1 -tls-cert c -tls-key k":                       "-redis TLS:1",
		"-redis :1 -memcached :2 -redis-password-file " + password:  "-memcached IP:2",
		"-redis :1 -redis-password-file " + password:                "",
		"-redis :1 -memcached :2 -insecure-clients":                 "",
		"-redis TLS:1 -memcached TLS:2 -certs dir":                  "",
		"-redis localhost:1,[::1]:2,UNIX:/r -memcached 127.0.0.2:3": "",
		"-sessiond UDP:1":                                           "",
	} {
		o, tls, err := parseFlags(strings.Fields(args)...)
		testutil.OK(t, err)
		o.TrustNetwork() // It concerns only -listen.
		if tls.Given() { // The certificates do not exist.
			err = o.checkOpen(tls, o.passwordless()...)
		} else {
			err = o.LoadCredentials(tls, 0, slog.New(slog.DiscardHandler))
		}
		wantRefusal(t, args, err, want)
	}
}

func TestOpenListenAddress(t *testing.T) {
	for _, test := range []struct{ listen, args, refused, logged string }{
		{"IP:1", "", "", "only TLS sessions"},
		{"IP:1", "-insecure-clients", "", "any client can"},
		{"IP:127.0.0.1:1", "", "", ""},
		{"TLS:1", "-certs dir", "", ""},
		{"TLS:1", "-tls-cert c -tls-key k", "-listen TLS:1", ""},
		{"TLS:1", "-tls-cert c -tls-key k -insecure-clients", "", ""},
	} {
		o, tls, err := parseFlags(strings.Fields(test.args)...)
		testutil.OK(t, err)
		at, err := wire.ParseAddress(test.listen)
		testutil.OK(t, err)
		var log strings.Builder
		err = o.CheckListen(tls, []wire.Address{at}, slog.New(slog.NewTextHandler(&log, nil)))
		wantRefusal(t, test.listen+" "+test.args, err, test.refused)
		if !strings.Contains(log.String(), test.logged) || test.logged == "" && log.Len() > 0 {
			t.Errorf("%+v: the log is %q", test, &log)
		}
	}
}
