package admin

import (
	"fmt"
	"net"
	"net/http"

	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// The admin API has two access levels:
//
//   - Full access is given over a Unix socket, where the file mode provides authentication, and to TLS clients whose
//     certificate has the role admin or node.
//   - Read-only access (GET and HEAD) is given to other TLS clients, such as those with the role monitor, over plain
//     TCP, and to browsers on a Unix socket. Listings that need full access, such as the list of records, therefore use
//     POST.

// authorize returns nil if the client may make the request r, and otherwise the error to respond with.
func authorize(r *http.Request) *Error {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if local != nil && local.Network() == "unix" {
		return authorizeOnSocket(r)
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

// authorizeOnSocket is like authorize, for a request on a Unix socket.
//
// A browser reaches the socket through an SSH tunnel, and may only read there, as the live page does. A same-origin
// check would not be enough, because DNS rebinding gives any site's page the tunnel's origin. The Host header cannot
// reveal that, because scripts send arbitrary hosts.
func authorizeOnSocket(r *http.Request) *Error {
	// Browsers add Origin to all requests except GET and HEAD, and a page cannot prevent that. Sec-Fetch-Mode and
	// User-Agent do not identify a browser: Node.js sends the former, and PowerShell calls itself Mozilla.
	isBrowser := r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
	if isReading(r) || !isBrowser {
		return nil
	}
	return &Error{
		Code:    http.StatusForbidden,
		Message: "a web page may only read the status and metrics through the admin socket",
		Hint:    "Use dc_admin, or send the request without the headers Origin and Sec-Fetch-Site.",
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
