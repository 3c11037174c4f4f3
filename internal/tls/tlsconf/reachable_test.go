package tlsconf

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// TestCheckEndpoint checks certificates on a machine with the addresses 10.0.0.9 and 192.168.0.9.
func TestCheckEndpoint(t *testing.T) {
	dns := map[string]string{"here": "10.0.0.9", "alias": "10.0.0.9", "old": "10.0.0.1", "localhost": "127.0.0.1",
		"debian": "127.0.1.1"}
	resolve := func(host string) []netip.Addr {
		if address, ok := dns[host]; ok {
			host = address
		}
		if ip, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{ip}
		}
		return nil
	}
	machine := []netip.Addr{netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("192.168.0.9")}
	dir := newCA(t, "prod")
	for _, c := range []struct {
		name, hosts, host string
		ok                bool
	}{
		{"same address", "10.0.0.9", "10.0.0.9", true},
		{"advertised through NAT", "203.0.113.9", "203.0.113.9", true},
		{"name that does not resolve yet", "new", "new", true},
		{"clients on another network", "192.168.0.9", "10.0.0.9", true},
		{"clients use a name", "here", "10.0.0.9", true},
		{"clients use another name", "alias", "here", true},
		{"clients use the address", "10.0.0.9", "here", true},
		{"own name on Debian", "debian", "10.0.0.9", true},
		{"wildcard", "*.example.org", "10.0.0.9", true},
		{"local cluster", "localhost", "127.0.0.1", true},
		{"standalone", "192.168.0.9", "", true},
		{"standalone for local clients", "localhost 127.0.0.1", "", true},

		{"moved", "10.0.0.1", "10.0.0.9", false},
		{"moved, with loopback hosts", "localhost 127.0.0.1 10.0.0.1", "10.0.0.9", false},
		{"moved with its name", "here 10.0.0.1", "10.0.0.9", false},
		{"moved without its name", "old", "10.0.0.9", false},
		{"moved to another name", "old", "here", false},
		{"moved to another domain", "*.example.org", "here.example.net", false},
		{"old name is gone", "gone", "here", false},
		{"moved on the loopback", "127.0.0.1", "127.0.0.2", false},
		{"moved standalone", "localhost 10.0.0.1", "", false},
	} {
		s := newSource(t, dir, Request{Role: Node, Name: "n1", Hosts: strings.Fields(c.hosts), Force: true}, time.Now())
		if err := s.CheckEndpoint(Endpoint{c.host, machine, resolve}); (err == nil) != c.ok {
			t.Errorf("%s: unexpected result: %v", c.name, err)
		}
	}
}
