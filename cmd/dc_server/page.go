package main

import (
	"net"
	"strconv"

	"github.com/distcache/distcache/wire"
)

// statusPageURL returns the URL at which a browser on another machine can reach this node's status page, or "" if no
// admin listener is reachable. The browser switches to this URL when the node that it was watching goes down. For a
// listener on all interfaces, the host is taken from advertise.
func statusPageURL(admins []wire.Address, advertise string) string {
	advertised, _ := wire.ParseAddress("IP:" + advertise)
	for _, a := range admins {
		host := a.Host()
		if a.AllInterfaces() {
			host = advertised.Host()
		}
		if a.Network() != "tcp" || host == "" || a.Loopback() && !advertised.Loopback() {
			continue
		}
		scheme := "http://"
		if a.Secure() {
			scheme = "https://"
		}
		return scheme + net.JoinHostPort(host, strconv.Itoa(int(a.Port()))) + "/"
	}
	return ""
}
