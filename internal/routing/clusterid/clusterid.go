// Package clusterid defines the IDs of clusters, and what a server tells proxies about its cluster.
//
// A cluster ID is a random number in the cluster's replicated state. It survives changes of membership, flushes and
// restores. A recovery from quorum loss creates a new cluster with a new ID, which records the old ID as its
// predecessor.
package clusterid

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
)

// An ID identifies a cluster. The zero ID means that there is none.
type ID uint64

// New returns a random ID that is not zero.
func New() ID { return ID(max(rand.Uint64(), 1)) }

// String returns id as 16 hexadecimal digits, or "" for the zero ID.
func (id ID) String() string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", uint64(id))
}

// An Info describes the cluster of one server. The zero Info describes a server that has no cluster ID, such as an
// in-memory server or a server with a custom store.
type Info struct {
	ID          ID
	Predecessor ID // Predecessor is the cluster from whose data this cluster was recovered, or 0.
	// Unknown is set while the server does not know its cluster, for example because it is joining one. All other
	// fields are then zero.
	Unknown    bool
	Standalone bool // Standalone is set if the server is the only member of its cluster.
	Unused     bool // Unused is set if the cluster has never stored anything.
}

// A Source is a store that belongs to a cluster.
type Source interface {
	// ClusterInfo describes the store's cluster. It must not block.
	ClusterInfo() Info
}

// An encoded Info follows the codec.Guide in the response to codec.WhomToAsk:
//
//	offset size field
//	0      1    flags        the sum of the constants below
//	1      8    ID           big-endian
//	9      8    predecessor  big-endian
const (
	flagUnknown = 1 << iota
	flagStandalone
	flagUnused

	infoSize = 1 + 8 + 8
)

// Append appends the encoding of c to dst.
func (c Info) Append(dst []byte) []byte {
	var flags byte
	if c.Unknown {
		flags |= flagUnknown
	}
	if c.Standalone {
		flags |= flagStandalone
	}
	if c.Unused {
		flags |= flagUnused
	}
	dst = binary.BigEndian.AppendUint64(append(dst, flags), uint64(c.ID))
	return binary.BigEndian.AppendUint64(dst, uint64(c.Predecessor))
}

// Parse decodes the Info at the start of b. It returns the zero Info if b is too short to hold one.
func Parse(b []byte) Info {
	switch {
	case len(b) < infoSize:
		return Info{}
	case b[0]&flagUnknown != 0:
		return Info{Unknown: true}
	}
	return Info{ID: ID(binary.BigEndian.Uint64(b[1:])), Predecessor: ID(binary.BigEndian.Uint64(b[9:])),
		Standalone: b[0]&flagStandalone != 0, Unused: b[0]&flagUnused != 0}
}
