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

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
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
			return config.Usagef("-connect: %v is a single connection, and cannot be one of several addresses", at)
		}
	}
	// Refuse several addresses if the command targets one node. Otherwise a fallback to the second address could make
	// the wrong node leave, or report the wrong process as healthy.
	if len(o.connect) > 1 && (cmd.oneNode || o.alive || o.ready) {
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

// address returns the address that was dialed last, or the first one.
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

// choose picks the address to connect to, by requesting the status of all nodes concurrently. It prefers the first node
// that knows a leader, and otherwise takes the first node that responds. The address already in use counts as first in
// the list. After c.preferFor, choose stops waiting for slow nodes if another node has responded.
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
	probes, overdue, timer := make([]probe, len(order)), false, time.After(c.preferFor)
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

// bestProbe chooses a node to connect to, given one status request (probe) per address in order of preference. It
// returns the index of the first node that knows a leader, or else of the first node that responded, or else -1.
//
// Unless overdue is true, bestProbe also returns -1 when it reaches a probe that is still running, so that the caller
// waits for the preferred node.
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
