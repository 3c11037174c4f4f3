package peernet

import "github.com/distcache/distcache/raftstore/internal/format/serverid"

// A Claim is evidence that this node is a member of a cluster, and has lost its data directory. It records a Raft
// connection that was addressed to this node's name, but to another server ID. A node gets a new server ID with each
// new directory.
type Claim struct {
	From Peer        // From is the sender, with the address that it announced.
	To   serverid.ID // To is the server ID that the sender expected.
}

// maxClaims is the maximum number of unread claims. Further claims are dropped, which is harmless because Raft keeps
// dialing.
const maxClaims = 4

// Claims returns a channel that receives a [Claim] whenever another node dials this node's name under a different
// server ID. The channel is nil if l is nil.
func (l *Layer) Claims() <-chan Claim {
	if l == nil {
		return nil
	}
	return l.claims
}

// noteClaim examines the header g of a rejected connection. If the sender dialed this node's name under a different
// server ID, noteClaim sends a [Claim] to the channel of [Layer.Claims].
func (l *Layer) noteClaim(g connHeader) {
	isForThisName := g.to.Valid() && g.to.Name() == l.self.ID.Name()
	if g.kind != kindRaft || !isForThisName || CheckAddress(g.from.Address) != nil {
		return
	}
	select {
	case l.claims <- Claim{g.from, g.to}:
	default:
	}
}
