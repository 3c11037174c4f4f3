// Package probe asks the other members of a cluster who and how they are. What they say of themselves is a [Hello].
package probe

import (
	"encoding/json"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A Hello is what nodes tell each other of themselves.
type Hello struct {
	ID              serverid.ID   `json:"id"`
	Phase           datadir.Phase `json:"phase"`
	Founder         serverid.ID   `json:"founder,omitempty"`  // see cluster/found.go
	ClusterListHash string        `json:"founding,omitempty"` // the node's list of its cluster's nodes, in short
	Leader          peernet.Peer  `json:"leader"`             // empty while there is none
	Stuck           string        `json:"stuck,omitempty"`    // why there can be none any more
	// Status is the node's raftstore.Status. Who is no member gets an empty one. The facts are read from it.
	Status json.RawMessage `json:"status"`
	Facts  `json:"-"`
	// Replaced are servers that have no part any more in this node's cluster, which was recovered without them.
	Replaced []serverid.ID `json:"replaced,omitempty"`
	// Instance tells processes with the same ID apart: see cluster/copies.go. Earlier releases omit it.
	Instance string `json:"instance,omitempty"`
	// Halted is set once the node's Raft server has begun to stop. Earlier releases omit it.
	Halted bool `json:"halted,omitempty"`
	// Cluster is sent to the nodes of the -cluster list: see cluster/split.go. Earlier releases omit it.
	Cluster *Summary `json:"cluster,omitempty"`
}

// A Summary describes a cluster, so that two clusters can decide which one merges into the other.
type Summary struct {
	Empty bool        `json:"empty"` // it has no sessions and no records
	Size  int         `json:"size"`  // the number of members
	First serverid.ID `json:"first"` // the lowest ID of a member
}

// Facts are what other members go by in a node's status. raftstore.Status says more of them.
type Facts struct {
	Self        string     `json:"id"` // empty where the node does not know the asker for a member
	Address     string     `json:"address"`
	LastTerm    uint64     `json:"last_term"`
	Applied     uint64     `json:"applied_index"`
	LastIndex   uint64     `json:"last_index"`
	ReadsLevel  int        `json:"reads_level"`
	HoldsLevel  bool       `json:"holds_level"`
	SealedBy    string     `json:"sealed_by"`
	SealsWith   string     `json:"seals_with"`
	SealedSince *time.Time `json:"sealed_since"`
}

// Name is the node's.
func (h *Hello) Name() string { return h.ID.Name() }

// Knows tells whether the node knows the asker for a member: it tells others nothing of its state.
func (h *Hello) KnowsRequester() bool { return h.Self != "" }

// Reads is the greatest level that the node reads.
func (f *Facts) Reads() int { return max(f.ReadsLevel, level.First) }

// A Greeting is what a node says of itself when it asks a member who that is. Nodes of the first release go by it.
type Greeting struct {
	SealedBy string `json:"sealed_by,omitempty"` // the rings of its seal key
}
