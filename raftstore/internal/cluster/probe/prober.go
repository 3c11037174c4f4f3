package probe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire/client"
)

// An Asker asks other nodes who they are.
type Prober struct {
	Peers   *peerrpc.Peers
	Rings   func() string // of this node's seal key, for members to know
	Secure  bool          // this node has certificates
	Timeout time.Duration // for an answer
}

// Greet asks a node, or whichever is at an address, who it is.
func (p *Prober) Probe(ctx context.Context, to peernet.Peer) (h Hello, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	var own Greeting
	if to.ID != "" { // otherwise anybody may be there
		own.SealedBy = p.Rings()
	}
	err = p.Peers.Call(ctx, to, peerrpc.OpHello, own, &h)
	if err == nil && len(h.Status) > 0 {
		err = json.Unmarshal(h.Status, &h.Facts)
	}
	if to.ID == "" {
		err = p.explain(err)
	}
	if err == nil && (!h.ID.Valid() || to.ID != "" && to.ID != h.ID) {
		err = fmt.Errorf("node at %s: it says that it is %q", to.Address, h.ID)
	}
	if name := p.Peers.NameAt(to); err == nil && name != "" && name != h.Name() {
		err = fmt.Errorf("node at %s: it says that it is %s, and has the certificate of %s", to.Address, h.Name(), name)
	}
	return h, err
}

// explain adds to an error what is wrong, most likely, where something takes connections and does not answer a node.
func (p *Prober) explain(err error) error {
	switch {
	case !errors.Is(err, client.ErrLost) && !errors.Is(err, client.ErrNotSent) && !errors.Is(err, client.ErrTimeout) &&
		!errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET): // closed before the greeting was sent
		return err
	case !p.Secure:
		return fmt.Errorf("%w: it may not be a node's peer port, or has certificates while this node has none", err)
	}
	return fmt.Errorf("%w: it may not be a node's peer port, or has no certificates while this node has some", err)
}

// An Answer is what a member said when all were asked at once.
type Result struct {
	raftnode.Member        // as it was when it was asked
	Hello           *Hello // nil if it did not answer, or is this node
	Err             error  // why it did not answer
	Replacement     *Hello // of who answered in its place: see Asker.Instead
}

// Answers are those of all members.
type Results []Result

// All asks all members but this node who they are.
func (p *Prober) All(ctx context.Context, n *replica.Replica) Results {
	var all Results
	for _, m := range n.Raft.Members() {
		all = append(all, Result{Member: m})
	}
	all.each(func(m *Result) {
		if m.ID == n.ID {
			return
		}
		if h, err := p.Probe(ctx, n.Raft.Peer(m.Member)); err != nil {
			m.Err = err
		} else {
			m.Hello = &h
		}
	})
	return all
}

// WithReplacements adds who is in the places of the members that did not answer.
func (p *Prober) WithReplacements(ctx context.Context, all Results) Results {
	all = slices.Clone(all) // others look at them
	all.each(func(m *Result) {
		if m.Err != nil {
			m.Replacement = p.Replacement(ctx, m.Member)
		}
	})
	return all
}

// Instead is the node that answers at a member's address and is not that member, nil if none does.
func (p *Prober) Replacement(ctx context.Context, m raftnode.Member) *Hello {
	h, err := p.Probe(ctx, peernet.Peer{Address: m.Address})
	if err != nil || h.ID == m.ID {
		return nil
	}
	return &h
}

// each calls f for all at once.
func (all Results) each(f func(*Result)) {
	var wg sync.WaitGroup
	for i := range all {
		wg.Go(func() { f(&all[i]) })
	}
	wg.Wait()
}

// Members are those that were asked, and this node.
func (all Results) Members() (list []raftnode.Member) {
	for _, m := range all {
		list = append(list, m.Member)
	}
	return list
}
