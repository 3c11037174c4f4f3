package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// This file refuses the admin requests of blocked certificates.

// certificateName returns the name in the certificate with which r was sent, or "" if there is none.
func certificateName(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return ""
	}
	id, _ := tlsconf.IdentityOf(r.TLS.PeerCertificates[0])
	return id.Name
}

// refuseBlocked returns the error to respond with if the certificate of client, which has sent r, is blocked or may be.
//
// A node that cannot confirm the rules may have missed a block. So that an outage can be observed, it still serves
// health checks, metrics and profiles, and also its status if the cluster had no rules before the outage.
func (s *Server) refuseBlocked(r *http.Request, client *access.Client) *Error {
	var unconfirmed error
	if !httpd.IsMonitoringPath(r.URL.Path) && !(isReading(r) && s.guard.HasNoRules()) {
		ctx, cancel := context.WithTimeout(r.Context(), confirmTimeout)
		defer cancel()
		if _, err := s.guard.Await(ctx); err != nil {
			unconfirmed = errors.New("this node has no leader, so it cannot confirm that your certificate is not " +
				"blocked")
		}
	}
	isBlocked := (*access.Client).Blocked
	if httpd.IsProfilePath(r.URL.Path) {
		isBlocked = blockedDespiteDeadlock
	}
	blocked, err := isBlocked(client)
	err = cmp.Or(err, unconfirmed)
	switch {
	case err != nil:
		return &Error{Code: http.StatusServiceUnavailable, Message: err.Error(),
			Hint: "Connect to the node's admin socket, which needs no certificate."}
	case blocked:
		return &Error{Code: http.StatusForbidden, Message: "the certificate " + client.Name() + " is blocked",
			Hint: "An administrator can lift the block with \"dc_admin access unblock\"."}
	}
	return nil
}
