package admin

import (
	"context"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/wait"
)

// This file has the waits that follow a change of the access rules.

// maxWriteWait limits how long a change of the rules waits for writes in flight, so that it ends within readTimeout.
const maxWriteWait = 5 * time.Second

// awaitLease waits until no node or proxy uses an earlier policy. Until then, they may call a new password wrong, and
// accept a removed password.
func awaitLease(ctx context.Context) error {
	if !wait.For(ctx, access.Lease) {
		return ctx.Err()
	}
	return nil
}

// awaitWrites is like awaitLease, but also waits until the writes that proxies have sent under an earlier policy have
// timed out.
//
// A node without a leader holds such a write, and later checks it against the rights of the proxy, because it does not
// know the proxy's client. If the database had a new owner by then, the proxy would have the right again.
// Test: TestHeldWriteMissesTheNextOwner.
func (s *Server) awaitWrites(ctx context.Context) error {
	if !wait.For(ctx, access.Lease+min(s.RequestTimeout, maxWriteWait)) {
		return ctx.Err()
	}
	return nil
}

// revokesWrites reports whether the change from before to after takes a database away from clients that may have
// written it with a password.
func revokesWrites(before, after *access.Policy) bool {
	if len(before.CountPasswords()) == 0 {
		return false
	}
	for pattern, rule := range before.Rules {
		if rule.Writable()&^after.Rules[pattern].Writable() != 0 {
			return true
		}
	}
	return false
}
