package peernet

import "github.com/distcache/distcache/raftstore/internal/format/serverid"

// A Claim records a Raft connection that was addressed to this node's name, but to another server ID. The sender's Raft
// configuration therefore has a member at this node's address whose data directory is gone.
type Claim struct {
	From Peer        // From is the sender, with the address that it announced.
	To   serverid.ID // To is the server ID that the sender expected.
}

// maxClaims is the maximum number of unread claims. Further claims are dropped, which is harmless because Raft keeps
// dialing.
const maxClaims = 4

// Claims returns the channel on which the Layer reports claims. It is nil if l is nil.
func (l *Layer) Claims() <-chan Claim {
	if l == nil {
		return nil
	}
	return l.claims
}

// noteClaim reports the rejected connection with the header g, if it is a claim.
func (l *Layer) noteClaim(g connHeader) {
	if g.kind != kindRaft || !g.to.Valid() || g.to.Name() != l.self.ID.Name() || CheckAddress(g.from.Address) != nil {
		return
	}
	select {
	case l.claims <- Claim{g.from, g.to}:
	default:
	}
}
