package raftstore

import (
	"fmt"
	"hash/fnv"
	"strings"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// A watch holds what the nodes of a simulation apply, and which of them lead, against each other. There is one cluster.
// Where nodes stand alone at first there are several, and a replica counts from when there are others in its
// configuration.
type watch struct {
	fail func(what, format string, args ...any)

	standalone bool   // nodes stand alone at first
	maxBytes   uint64 // that there may be, 0: no limit

	mu      sync.Mutex
	cluster clusterWatch
}

// A clusterWatch is what is known of one cluster.
type clusterWatch struct {
	leaders map[uint64]string      // by term, each with the members that it knew
	entries map[uint64]observation // what was committed, by index
	states  map[uint64]observation // a digest of the state machine, by applied index
}

// A sighted is something and who had it first.
type observation struct {
	sum  uint64
	term uint64
	by   string
}

func newWatch(fail func(what, format string, args ...any)) *watch {
	return &watch{fail: fail, cluster: clusterWatch{leaders: map[uint64]string{}, entries: map[uint64]observation{},
		states: map[uint64]observation{}}}
}

// A nodeWatch watches one life of a replica: it is its state machine, as Raft has it.
type nodeWatch struct {
	w   *watch
	who string
	m   *state.Machine
	raftnode.Machine

	mu      sync.Mutex
	raft    *raftnode.Node        // nil at first
	pending []func(*clusterWatch) // until it counts
}

// note has something checked when this replica counts.
func (n *nodeWatch) check(f func(*clusterWatch)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pending = append(n.pending, f)
	if n.w.standalone && (n.raft == nil || len(n.raft.Members()) < 2) {
		return
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, f := range n.pending {
		f(&n.w.cluster)
	}
	n.pending = nil
}

// leads notes that a node leads in a term.
func (n *nodeWatch) leads(term uint64) {
	n.mu.Lock()
	r := n.raft
	n.mu.Unlock()
	who := n.who + " of nobody that is known"
	if r != nil {
		who = fmt.Sprintf("%s of %v", n.who, r.Members())
	}
	n.check(func(c *clusterWatch) {
		if other, ok := c.leaders[term]; ok && !strings.HasPrefix(other, n.who+" ") {
			n.w.fail("two leaders", "%s and %s both led term %d", other, who, term)
		}
		c.leaders[term] = who
	})
}

// Apply applies an entry, and notes it and what it leads to.
func (n *nodeWatch) Apply(index, term uint64, data []byte) ([]entry.Result, error) {
	n.applies(index, term, data)
	defer n.digest()
	results, err := n.Machine.Apply(index, term, data)
	if has := n.m.Bytes(); n.w.maxBytes > 0 && has > n.w.maxBytes {
		n.w.fail("over the limit", "%s has %d bytes at %d", n.who, has, index)
	}
	return results, err
}

// Advance notes a configuration.
func (n *nodeWatch) Advance(index, term uint64) {
	n.applies(index, term, nil)
	n.Machine.Advance(index, term)
	n.digest()
}

func (n *nodeWatch) applies(index, term uint64, data []byte) {
	h := fnv.New64a()
	h.Write(data)
	seen := observation{h.Sum64(), term, n.who}
	n.check(func(c *clusterWatch) { n.compare(c.entries, "another entry", index, seen) })
}

// digest notes the state as it is, on the goroutine that applies.
func (n *nodeWatch) digest() {
	applied, digest := n.m.Digest()
	n.check(func(c *clusterWatch) { n.compare(c.states, "another state", applied, observation{digest, 0, n.who}) })
}

// compare holds what this node has at an index against what others had.
func (n *nodeWatch) compare(all map[uint64]observation, what string, index uint64, seen observation) {
	first, ok := all[index]
	if !ok {
		all[index] = seen
		return
	}
	if first.sum != seen.sum || first.term != seen.term {
		n.w.fail(what, "at %d, %s has term %d, sum %x; %s had term %d, sum %x", index, n.who, seen.term, seen.sum,
			first.by, first.term, first.sum)
	}
}

// Install installs a snapshot, and notes the state that it brings.
func (n *nodeWatch) Install(file string) error {
	err := n.Machine.Install(file)
	if err == nil {
		n.digest()
	}
	return err
}

// follow has the watch know the replica's configuration.
func (n *nodeWatch) setRaft(r *raftnode.Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.raft = r
}
