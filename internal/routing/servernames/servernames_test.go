package servernames_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/internal/routing/servernames"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestResolve checks that a host name yields one server per IP address, and that the servers keep their order across
// lookups.
func TestResolve(t *testing.T) {
	b := new(testutil.Resolver)
	n := servernames.New(nil)
	n.Hosts = hostcache.New(b, nil)
	for _, try := range []struct{ addresses, many, want string }{
		{"IP:many:9", "", "IP:many:9"},
		{"IP:many:9", "10.0.0.1", "IP:many:9"},
		{"IP:many:9", "10.0.0.1 fd00::1", "IP:many:9"},
		// The address 10.0.0.1 appeared in an earlier DNS lookup, so it stays first in the server list.
		{"IP:many:9", "10.0.0.2 10.0.0.1 fd00::1", "IP:10.0.0.1:9 IP:10.0.0.2:9"},
		{"IP:many:9", "10.0.0.3 10.0.0.2", "IP:10.0.0.2:9 IP:10.0.0.3:9"},
		{"IP:many:9", "", "IP:10.0.0.2:9 IP:10.0.0.3:9"}, // a failed lookup keeps the previous addresses
		{"IPv6:many:9", "10.0.0.3 10.0.0.2 fd00::1 fd00::2", "IPv6:[fd00::1]:9 IPv6:[fd00::2]:9"},
		{"IP:many:9", "10.0.0.2 fd00::1 fd00::2", "IP:[fd00::1]:9 IP:[fd00::2]:9"},
		{"UNIX:/s IP:127.0.0.1:9 IP:many:9 IP:10.0.0.3:9", "10.0.0.3 10.0.0.2",
			"UNIX:/s IP:127.0.0.1:9 IP:10.0.0.3:9 IP:10.0.0.2:9"},
	} {
		b.Set("many", strings.Fields(try.many)...)
		var addresses []wire.Address
		for word := range strings.FieldsSeq(try.addresses) {
			addresses = append(addresses, testutil.Address(t, word))
		}
		n.Set(addresses)
		var got []string
		for _, s := range n.Resolve(t.Context()) {
			got = append(got, s.String())
		}
		if strings.Join(got, " ") != try.want {
			t.Errorf("%s with host many at %s: got %q, want %s", try.addresses, try.many, got, try.want)
		}
	}
}

// TestSlowLookup checks that a List uses the result of a lookup that takes longer than Resolve waits.
func TestSlowLookup(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b := new(testutil.Resolver)
		b.Set("farm", "10.0.0.1", "10.0.0.2")
		b.Fail(testutil.DNSFault{Delay: 20 * time.Second})
		n := servernames.New([]wire.Address{testutil.Address(t, "IP:farm:9")})
		n.Hosts = hostcache.New(b, nil)
		for _, want := range []int{1, 2} {
			if got := n.Resolve(t.Context()); len(got) != want {
				t.Errorf("got %d servers, want %d", len(got), want)
			}
			<-time.After(30 * time.Second)
		}
	})
}
