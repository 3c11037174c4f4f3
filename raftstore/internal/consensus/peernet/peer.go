package peernet

import "github.com/distcache/distcache/raftstore/internal/format/serverid"

// A Peer identifies another node by its Raft server ID and HOST:PORT address. A different server at that address
// refuses the connection. A Peer with an empty ID matches any server at the address.
type Peer struct {
	ID      serverid.ID
	Address string
}

// String formats p as ID=HOST:PORT.
func (p Peer) String() string { return string(p.ID) + "=" + p.Address }
