package frontend

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestExposedInheritedSockets(t *testing.T) {
	const plainPasswords, open = "would take passwords", "anyone who can reach"
	exposed, loopback := &net.TCPAddr{IP: net.IPv6zero, Port: 1}, &net.TCPAddr{IP: net.IPv6loopback, Port: 1}
	for _, test := range []struct {
		args      string
		bound     net.Addr // the address of FD:4
		servesTLS bool
		refusal   string
	}{
		{"-redis-auth FD:4", exposed, false, plainPasswords},
		{"-redis-auth FD:4", exposed, true, ""},
		{"-redis-auth FD:4", loopback, false, ""},
		{"-redis-auth FD:4", &net.UnixAddr{Name: "/socket", Net: "unix"}, false, ""},
		{"-redis-auth FD:4 -insecure-clients", exposed, false, ""},
		{"-redis-auth FD:3", exposed, false, ""}, // FD:4 belongs to -listen.
		{"-redis-auth FD:3 -redis FD:4", exposed, true, open},
		{"-memcached FD:4", exposed, false, open},
		{"-redis FD:4 -redis-password-file file", exposed, false, ""},
	} {
		o, _, err := parseFlags(strings.Fields(test.args)...)
		testutil.OK(t, err)
		if test.servesTLS {
			o.auth.inheritedTLS = new(tls.Config)
		}
		err = o.checkSocket(testutil.Address(t, "FD:4"), test.bound)
		isRefused := errors.As(err, new(*config.UsageError)) && strings.Contains(err.Error(), test.refusal)
		if test.refusal == "" && err != nil || test.refusal != "" && !isRefused {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
