package peernet

import (
	"fmt"
	"net"
)

// CheckAddress refuses what another node could not connect to.
func CheckAddress(a string) error {
	host, port, err := net.SplitHostPort(a)
	switch {
	case err != nil || port == "" || port == "0":
		return fmt.Errorf("HOST:PORT is needed, not %q", a)
	case host == "":
		return fmt.Errorf("%q has no host", a)
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return fmt.Errorf("%q names every interface, not one", a)
	}
	return nil
}
