package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// preferenceWait is how long dc_admin waits for a slow node before it falls back to a later address in the -connect
// list.
const preferenceWait = time.Second

// checkConnect returns a usage error if cmd cannot be run with the addresses given in -connect.
func (o *options) checkConnect(cmd *command) error {
	for _, at := range o.connect {
		if err := at.CheckDial(); err != nil {
			return config.Usagef("-connect: %w", err)
		}
		if len(o.connect) > 1 && at.Network() == "fd" {
			return config.Usagef("-connect: the inherited connection %v cannot be combined with other addresses", at)
		}
	}
	// Refuse a list of addresses if the command is about one particular node. Falling back to the second address could
	// remove the wrong node from the cluster, or report the wrong process as healthy.
	concernsOneNode := cmd.oneNode || o.alive || o.ready || o.canStop
	if len(o.connect) > 1 && concernsOneNode {
		return config.Usagef("this command applies to one particular node, but -connect has %d addresses: give only "+
			"that node's address", len(o.connect))
	}
	return o.tls.RequireCerts("-connect", o.connect)
}

// A connector dials one of the addresses given in the -connect flag.
type connector struct {
	addresses []wire.Address
	// preferFor is how long to wait for a slow node before falling back to an address later in the list.
	preferFor time.Duration
	used      atomic.Pointer[wire.Address] // used is the address dialed last, or nil before the first dial.
	// announce is called before each connection attempt, with the address being dialed.
	announce func(wire.Address)
}

// address returns the most recently dialed address. Before the first dial, it returns the first address of -connect.
func (c *connector) address() wire.Address { return *cmp.Or(c.used.Load(), &c.addresses[0]) }

// dial connects to a node. If there are several addresses, it probes them first and picks the best.
func (c *connector) dial(ctx context.Context) (conn net.Conn, err error) {
	at := c.address()
	c.used.Store(&at)
	if len(c.addresses) > 1 {
		chosen, err := c.choose(ctx)
		if err != nil {
			return nil, err
		}
		c.used.Store(&chosen)
	}
	c.announce(c.address())
	return c.address().Dial(ctx)
}

// A probe is the result of a status request to one address.
type probe struct {
	index     int
	done      bool
	hasLeader bool
	err       error
}

// choose picks the node to connect to. It requests the status of all nodes concurrently, and prefers the earliest node
// in the list that knows a leader. If no node knows a leader, it takes the earliest node that responds.
//
// The node already in use is moved to the front of the list. Once any node has responded, choose waits for the others
// only until c.preferFor has elapsed.
func (c *connector) choose(ctx context.Context) (wire.Address, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	inUse := c.address()
	order := append([]wire.Address{inUse},
		slices.DeleteFunc(slices.Clone(c.addresses), func(a wire.Address) bool { return a == inUse })...)
	results := make(chan probe, len(order))
	for i, at := range order {
		go func() {
			s, err := statusAt(ctx, at)
			if errors.Is(err, admin.ErrProxy) {
				err = nil
			}
			results <- probe{index: i, done: true, hasLeader: s.Leader != "", err: err}
		}()
	}
	probes := make([]probe, len(order))
	overdue := false
	timer := time.After(c.preferFor)
	for pending := len(order); pending > 0; {
		select {
		case p := <-results:
			probes[p.index] = p
			pending--
		case <-timer:
			overdue = true
		}
		if i := bestProbe(probes, overdue); i >= 0 {
			return order[i], nil
		}
	}
	var errs []error
	for i, p := range probes {
		errs = append(errs, fmt.Errorf("%v: %w", order[i], p.err))
	}
	return wire.Address{}, fmt.Errorf("none of the %d addresses responds:\n%w", len(order), errors.Join(errs...))
}

// bestProbe chooses the node to connect to. Each probe is a status request to one node, and the probes are in order of
// preference. The result is the index of the first node that knows a leader. Failing that, it is the first node that
// responded, or -1 if none did.
//
// While a more preferred node has not responded yet, the result is -1 so that the caller keeps waiting. Setting overdue
// ends that wait.
func bestProbe(probes []probe, overdue bool) int {
	for i, p := range probes {
		switch {
		case !p.done && !overdue:
			return -1
		case p.done && p.err == nil && p.hasLeader:
			return i
		}
	}
	return slices.IndexFunc(probes, func(p probe) bool { return p.done && p.err == nil })
}

// statusAt requests the status of the node at the given address, using a new connection.
func statusAt(ctx context.Context, at wire.Address) (raftstore.Status, error) {
	client := admin.NewClient(at.Dial)
	defer client.Close()
	return client.Status(ctx)
}
