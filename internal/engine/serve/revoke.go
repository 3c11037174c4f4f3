package serve

// This file ends the connection of a client that has lost its permission. [Conn.End] is not enough, because a client
// that reads slowly keeps its connection open, and its queued requests would run long afterwards. Closing the socket at
// once is too much, because a response may be the only copy of a job.

// Revoke is like [Conn.End], but the requests that have not started fail without being executed. The requests that have
// started still get their responses. Revoke never blocks, and may be called from anywhere.
func (c *Conn) Revoke() {
	c.revoked.Store(true)
	c.End("")
}

// IsRevoked reports whether [Conn.Revoke] has been called for c.
func (c *Conn) IsRevoked() bool { return c.revoked.Load() }

// IsEnded reports whether [Conn.End] has been called for c. The connection stays open until its client has read the
// pending responses.
func (c *Conn) IsEnded() bool { return c.farewell.Load() != nil }
