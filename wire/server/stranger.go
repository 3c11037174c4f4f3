package server

import (
	"net"

	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// This file implements Config.LocalRecords. A stranger is a client that connects from another machine without TLS.

// isStranger reports whether Config.LocalRecords limits the client of c to sessions.
func (s *Server) isStranger(c *serve.Conn) bool {
	if !s.cfg.LocalRecords || c.UsesTLS() {
		return false
	}
	client, _ := c.Addrs()
	from, isTCP := client.(*net.TCPAddr)
	return isTCP && !from.IP.IsLoopback()
}

// checkStranger returns wire.Denied if the client is a stranger, and op is not an operation on sessions. A stranger may
// also register, so that a proxy can retry its writes of sessions safely.
func (h *handler) checkStranger(op wire.Op) error {
	if op.Class() != wire.ClassState || op == codec.OpRegister || !h.s.isStranger(h.conn) {
		return nil
	}
	client, _ := h.conn.Addrs()
	h.s.strangerLog.Warn("request refused: without a certificate, other machines may use only TLS sessions; use a "+
		"TLS: address with -certs, or set -insecure-clients", "client", client.String(), "operation", op.String())
	return wire.Denied
}
