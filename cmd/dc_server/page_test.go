package main

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

func TestStatusPageURL(t *testing.T) {
	for _, test := range []struct{ admins, advertise, want string }{
		{"UNIX:/run/admin.sock", "h1:7001", ""},
		{"UNIX:/run/admin.sock TLS:9003", "h1:7001", "https://h1:9003/"},
		{"TLS:9003", "", ""},
		{"IP:127.0.0.1:9003", "h1:7001", ""},
		{"IP:127.0.0.1:9003", "127.0.0.1:7001", "http://127.0.0.1:9003/"},
		{"IP:[::1]:9003", "localhost:7001", "http://[::1]:9003/"},
	} {
		var admins []wire.Address
		for text := range strings.FieldsSeq(test.admins) {
			admins = append(admins, testutil.Address(t, text))
		}
		if got := statusPageURL(admins, test.advertise); got != test.want {
			t.Errorf("%s: got %q, want %q", test.admins, got, test.want)
		}
	}
}
