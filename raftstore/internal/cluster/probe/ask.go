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
type Asker struct {
	Peers   *peerrpc.Peers
	Rings   func() string // of this node's seal key, for members to know
	Secure  bool          // this node has certificates
	Timeout time.Duration // for an answer
}

// Greet asks a node, or whichever is at an address, who it is.
func (a *Asker) Greet(ctx context.Context, to peernet.Peer) (h Hello, err error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	var own Greeting
	if to.ID != "" { // otherwise anybody may be there
		own.SealedBy = a.Rings()
	}
	err = a.Peers.Call(ctx, to, peerrpc.OpHello, own, &h)
	if err == nil && len(h.Status) > 0 {
		err = json.Unmarshal(h.Status, &h.Facts)
	}
	if to.ID == "" {
		err = a.explain(err)
	}
	if err == nil && (!h.ID.Valid() || to.ID != "" && to.ID != h.ID) {
		err = fmt.Errorf("node at %s: it says that it is %q", to.Address, h.ID)
	}
	if name := a.Peers.NameAt(to); err == nil && name != "" && name != h.Name() {
		err = fmt.Errorf("node at %s: it says that it is %s, and has the certificate of %s", to.Address, h.Name(), name)
	}
	return h, err
}

// explain adds to an error what is wrong, most likely, where something takes connections and does not answer a node.
func (a *Asker) explain(err error) error {
	switch {
	case !errors.Is(err, client.ErrLost) && !errors.Is(err, client.ErrNotSent) && !errors.Is(err, client.ErrTimeout) &&
		!errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET): // closed before the greeting was sent
		return err
	case !a.Secure:
		return fmt.Errorf("%w: it may not be a node's peer port, or has certificates while this node has none", err)
	}
	return fmt.Errorf("%w: it may not be a node's peer port, or has no certificates while this node has some", err)
}

// An Answer is what a member said when all were asked at once.
type Answer struct {
	raftnode.Member        // as it was when it was asked
	Hello           *Hello // nil if it did not answer, or is this node
	Err             error  // why it did not answer
	Instead         *Hello // of who answered in its place: see Asker.Instead
}

// Answers are those of all members.
type Answers []Answer

// All asks all members but this node who they are.
func (a *Asker) All(ctx context.Context, n *replica.Replica) Answers {
	var all Answers
	for _, m := range n.Raft.Members() {
		all = append(all, Answer{Member: m})
	}
	all.each(func(m *Answer) {
		if m.ID == n.ID {
			return
		}
		if h, err := a.Greet(ctx, n.Raft.Peer(m.Member)); err != nil {
			m.Err = err
		} else {
			m.Hello = &h
		}
	})
	return all
}

// InPlaces adds who is in the places of the members that did not answer.
func (a *Asker) InPlaces(ctx context.Context, all Answers) Answers {
	all = slices.Clone(all) // others look at them
	all.each(func(m *Answer) {
		if m.Err != nil {
			m.Instead = a.Instead(ctx, m.Member)
		}
	})
	return all
}

// Instead is the node that answers at a member's address and is not that member, nil if none does.
func (a *Asker) Instead(ctx context.Context, m raftnode.Member) *Hello {
	h, err := a.Greet(ctx, peernet.Peer{Address: m.Address})
	if err != nil || h.ID == m.ID {
		return nil
	}
	return &h
}

// each calls f for all at once.
func (all Answers) each(f func(*Answer)) {
	var wg sync.WaitGroup
	for i := range all {
		wg.Go(func() { f(&all[i]) })
	}
	wg.Wait()
}

// Members are those that were asked, and this node.
func (all Answers) Members() (list []raftnode.Member) {
	for _, m := range all {
		list = append(list, m.Member)
	}
	return list
}
