package main

import (
	"net"
	"strconv"

	"github.com/distcache/distcache/wire"
)

// statusPageURL is where browsers on other machines find this node's page, for when another node's has ended. That takes an
// admin listener that they reach. One on all interfaces has the host that other nodes are told.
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
