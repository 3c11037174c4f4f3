package peernet

import (
	"fmt"
	"net"
)

// CheckAddress returns an error unless a is a HOST:PORT address that another node could dial.
func CheckAddress(a string) error {
	host, port, err := net.SplitHostPort(a)
	switch {
	case err != nil || port == "" || port == "0":
		return fmt.Errorf("the address %q does not have the form HOST:PORT", a)
	case host == "":
		return fmt.Errorf("the address %q has no host", a)
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return fmt.Errorf("%q is a wildcard address, which other nodes cannot dial", a)
	}
	return nil
}
