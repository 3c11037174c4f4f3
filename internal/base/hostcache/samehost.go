package hostcache

import (
	"net/netip"
	"strings"
)

// SameHost reports whether a and b are two spellings of the same host. Names are compared case-insensitively, and an
// IPv4 address equals its IPv4-mapped IPv6 form. SameHost does not resolve names.
func SameHost(a, b string) bool {
	ip, err := netip.ParseAddr(a)
	other, err2 := netip.ParseAddr(b)
	if err == nil && err2 == nil {
		return ip.Unmap() == other.Unmap()
	}
	return strings.EqualFold(a, b)
}
