// Package serverid defines the IDs by which Raft identifies servers.
//
// An ID has the form NAME/INCARNATION, such as n1/3f9c0a51, and lasts as long as the node's data directory. A node that
// starts with an empty directory is a new server with the same name, because it remembers neither its votes nor the
// entries that it acknowledged (Raft thesis, section 3.8). Votes, configurations and peer connection headers use IDs,
// while operators see names. A cluster has at most one ID per name at a time.
package serverid

import (
	"crypto/rand"
	"encoding/hex"
	"strings"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/base/nodename"
)

// An ID is a Raft server ID of the form NAME/INCARNATION. The empty ID is invalid.
type ID string

// New returns the server ID for the given node name and incarnation.
func New(name, incarnation string) ID { return ID(name + "/" + incarnation) }

// Name returns the node name, which is the part of id before the slash.
func (id ID) Name() string {
	name, _, _ := strings.Cut(string(id), "/")
	return name
}

// Valid reports whether id consists of a valid node name, a slash and a hexadecimal incarnation.
func (id ID) Valid() bool {
	name, incarnation, ok := strings.Cut(string(id), "/")
	b, err := hex.DecodeString(incarnation)
	return ok && ValidName(name) && err == nil && len(b) == IncarnationSize
}

// ValidName reports whether s is a valid node name.
func ValidName(s string) bool { return nodename.Valid(s) }

// IncarnationSize is the number of random bytes in an incarnation: the part of a server ID that distinguishes
// successive data directories of the same node.
const IncarnationSize = 4

// NewIncarnation returns a random, hex-encoded incarnation, for use in the ID of a node with a new data directory.
func NewIncarnation() string {
	var b [IncarnationSize]byte
	if !mutant.ReuseServerID {
		rand.Read(b[:])
	}
	return hex.EncodeToString(b[:])
}
