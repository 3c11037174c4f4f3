package tlsconf

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// An Endpoint describes where clients can reach a TLS listener.
type Endpoint struct {
	// Host is the name or IP address that clients are expected to use. It is empty if that is unknown.
	Host string
	// Others lists further addresses at which the listener accepts connections from other machines.
	Others []netip.Addr
	// Resolve returns the addresses of a host name or IP address, or nil if it finds none. If Resolve is nil, clients
	// use exactly Host.
	Resolve func(host string) []netip.Addr
}

// CheckEndpoint returns an error if none of the certificate's hosts resolves to the endpoint e, as happens after a
// server has moved. Treat the error as a warning. Clients may connect through NAT or a load balancer, resolve names
// differently, or verify another name than they connect to.
func (s *Source) CheckEndpoint(e Endpoint) error {
	m := s.current.Load()
	all := hosts(m.cert.Leaf)
	if m.cert.Leaf.VerifyHostname(e.Host) == nil || e.Resolve != nil && e.reachedByAny(all) {
		return nil
	}
	where, host := e.Host, e.Host
	if e.Host == "" {
		where, host = "any address of this machine", "HOST"
	}
	return withRemedy(fmt.Errorf("the certificate is valid for %s, not for %s", strings.Join(all, ", "), where),
		"If this server has moved, run %s to issue a certificate for its new address.",
		m.identity.issueCommand(append(all, host)...))
}

// reachedByAny reports whether a client that connects to any of hosts, the hosts of a certificate, may arrive at e.
func (e Endpoint) reachedByAny(hosts []string) bool {
	// Many certificates include the loopback host, which says nothing about other machines.
	remote := slices.DeleteFunc(slices.Clone(hosts), isLoopback)
	addresses := slices.Clone(e.Others)
	if e.Host != "" {
		addresses = append(addresses, e.Resolve(e.Host)...)
	} else if len(remote) == 0 {
		return true
	}
	// If the certificate lists IP addresses, assume that clients use them. A matching host name then does not excuse an
	// outdated address.
	if isIP(e.Host) && slices.ContainsFunc(remote, isIP) {
		hosts = slices.DeleteFunc(remote, func(host string) bool { return !isIP(host) })
	}
	return slices.ContainsFunc(hosts, func(host string) bool {
		if strings.HasPrefix(host, "*") {
			return e.Host == "" || isIP(e.Host) // The name that clients use is unknown, so it may match.
		}
		return slices.ContainsFunc(e.Resolve(host), func(ip netip.Addr) bool {
			// Debian resolves the machine's own name to a loopback address, but other machines do not.
			return slices.Contains(addresses, ip) || ip.IsLoopback() && !isLoopback(host)
		})
	})
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

func isLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
