package admin

import (
	"fmt"
	"net"
	"net/http"

	"github.com/distcache/distcache/internal/app/httpd"
	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// Who may do what: over a unix socket, whose file's mode is the authentication, and with a certificate of the roles
// admin and node, everything; with one of the role monitor, and over plain TCP, reading.

// denied is why a request is refused, nil if it is allowed.
func authorize(r *http.Request) *Error {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if local != nil && local.Network() == "unix" {
		return nil
	}
	reading := r.Method == http.MethodGet || r.Method == http.MethodHead
	// An admin's browser has the admin's certificate, and sends it also when another site's page makes a request.
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		return &Error{Code: http.StatusForbidden, Message: "cross-origin request refused"}
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		id, err := tlsconf.IdentityOf(r.TLS.PeerCertificates[0])
		switch {
		case err != nil:
			return &Error{Code: http.StatusForbidden, Message: err.Error()}
		case reading, id.Role == tlsconf.Admin, id.Role == tlsconf.Node:
			return nil
		}
		return &Error{
			Code:    http.StatusForbidden,
			Message: "a certificate with the role " + string(id.Role) + " may only read",
			Hint:    "Changes require an admin certificate. Create one with \"dc_admin certs new DIR admin NAME\".",
		}
	}
	if reading {
		return nil
	}
	return &Error{
		Code:    http.StatusForbidden,
		Message: "the cluster cannot be changed over TCP without TLS, because the client is not authenticated",
		Hint: "On the node itself, connect to its admin socket: UNIX:<its data directory>/admin.sock. From " +
			"elsewhere, connect to TLS:HOST:PORT with an admin certificate.",
	}
}

// who is the holder of the certificate with which a request came, or the user at the other end of a unix socket.
func clientIdentity(r *http.Request) string {
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		if id, err := tlsconf.IdentityOf(r.TLS.PeerCertificates[0]); err == nil {
			return id.String()
		}
	}
	if pid, uid, ok := rawconn.PeerProcess(httpd.Conn(r.Context())); ok {
		return fmt.Sprintf("uid %d, pid %d", uid, pid)
	}
	return r.RemoteAddr
}
