package admin

import (
	"fmt"
	"net"
	"net/http"

	"github.com/distcache/distcache/internal/app/httpd"
	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// The admin API has two access levels:
//
//   - Full access is given over a Unix socket, where the file mode provides authentication, and to TLS clients whose
//     certificate has the role admin or node.
//   - Read-only access (GET and HEAD) is given to other TLS clients, such as those with the role monitor, and over
//     plain TCP. Listings that need full access, such as the list of records, therefore use POST.

// authorize returns nil if the client may make the request r, and otherwise the error to respond with.
func authorize(r *http.Request) *Error {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if local != nil && local.Network() == "unix" {
		return nil
	}
	// Refuse cross-origin requests, to prevent cross-site request forgery. A browser presents the admin's certificate
	// even when another site's page makes the request.
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		return &Error{Code: http.StatusForbidden, Message: "cross-origin request refused"}
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		id, err := tlsconf.IdentityOf(r.TLS.PeerCertificates[0])
		switch {
		case err != nil:
			return &Error{Code: http.StatusForbidden, Message: err.Error()}
		case isReading(r), id.Role == tlsconf.Admin, id.Role == tlsconf.Node:
			return nil
		}
		return &Error{
			Code:    http.StatusForbidden,
			Message: "a certificate with the role " + string(id.Role) + " may only read the status and metrics",
			Hint: "This command needs an admin certificate. Create one with " +
				"\"dc_admin certs new DIR admin NAME\".",
		}
	}
	if isReading(r) {
		return nil
	}
	return &Error{
		Code:    http.StatusForbidden,
		Message: "this command needs the admin socket or an admin certificate: plain TCP is not authenticated",
		Hint: "On the node itself, connect to its admin socket: UNIX:<its data directory>/admin.sock. From " +
			"elsewhere, connect to TLS:HOST:PORT with an admin certificate.",
	}
}

func isReading(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead
}

// clientIdentity describes the sender of r for the audit log: the identity in its TLS certificate, or its UID and PID
// on a Unix socket, or else its remote address.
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
