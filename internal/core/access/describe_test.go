package access

import (
	"net"
	"slices"
	"testing"
)

func TestDescribe(t *testing.T) {
	named := &Client{identity: identity{name: "web1"}, remote: &net.TCPAddr{IP: net.IPv4(10, 0, 1, 1), Port: 40312}}
	local := &Client{remote: &net.UnixAddr{Net: "unix"}}
	for want, clients := range map[string]Clients{
		"this program or its administrator":                              nil,
		"web1 at 10.0.1.1:40312 or a client on a Unix socket":            {named, local},
		"a client or a client or a client or a client or one of 96 more": slices.Repeat(Clients{nil}, 100),
	} {
		if got := Describe(clients); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
