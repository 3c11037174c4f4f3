package hostcache

import (
	"context"
	"net"
)

// Expand returns one IP:PORT for each known address of the host name in address, which is HOST:PORT. It returns nil if
// the host is not a name, or if n is not a result of [Cache.Wrap]. It waits for DNS no longer than a dial does.
func Expand(ctx context.Context, n Network, address string) (all []string) {
	wrapped, ok := n.(network)
	host, port, err := net.SplitHostPort(address)
	if !ok || err != nil || !IsName(host) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialLookupWait)
	defer cancel()
	ips, _ := wrapped.cache.Lookup(ctx, host, 0) // After an error, these are the last known addresses.
	for _, ip := range ips {
		all = append(all, net.JoinHostPort(ip.String(), port))
	}
	return all
}
