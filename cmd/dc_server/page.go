package main

import (
	"net"
	"strconv"

	"github.com/distcache/distcache/wire"
)

// statusPageURL returns the URL at which a browser on another machine can reach this node's status page, or "" if there
// is none. A browser that shows another node's page switches to this URL if that node goes down. If the admin listener
// is bound to all interfaces, the URL uses the host of the node's advertised address.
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
