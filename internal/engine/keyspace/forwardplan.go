package keyspace

import (
	"context"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire/store"
)

// This file decides which transactions of a batch a proxy or follower sends to the leader.

// planRequest returns a request with the longest prefix of txns that should be forwarded, which may be empty. These
// conditions must hold:
//
//  1. Forwarding saves the first transaction a round trip (needsSeveralRequests).
//  2. Another process leads, and the cluster's level allows forwarding (CanForward, expectedArrival).
//  3. The transactions have time left, and can share one request (outgoing.accepts).
//  4. The front end allows each command (Forwardable.Encode), and all of them fit into the request (include).
//  5. The leader has not recently declined a similar command (forwarder.isPaused).
func (e *Engine) planRequest(txns []*Txn, withScripts bool) (o outgoing) {
	if !txns[0].needsSeveralRequests() || !e.CanForward() {
		return o
	}
	o.Arrival = e.expectedArrival(txns[0].ctx)
	if o.Arrival == 0 {
		return o
	}
	for _, txn := range txns {
		if !e.include(&o, txn, withScripts) {
			break
		}
	}
	return o
}

// needsSeveralRequests reports whether executing txn here would probably take more than one request to the store.
func (txn *Txn) needsSeveralRequests() bool {
	for _, c := range txn.commands() {
		readsBeforeCommit := txn.Writes && len(c.Names)+len(c.Watched) > 0
		if c.Command != nil && (readsBeforeCommit || c.Command.RunsScript()) {
			return true
		}
	}
	return false
}

// expectedArrival returns the cluster time at which a request would reach the leader, or 0 if none may be sent.
func (e *Engine) expectedArrival(ctx context.Context) uint64 {
	r := e.forwarder.clock.Load()
	if r == nil || r.arrival == 0 && time.Since(r.sent) > minPause {
		r = &clockReading{sent: time.Now()}
		// The record exists from the cluster level on that also brings forwarding.
		if records, err := e.store.Keyspace.Read(ctx, []store.Name{{Key: virtualkey.Clock}}, store.Roots); err == nil {
			r.arrival = records[0].Version
		}
		e.forwarder.clock.Store(r)
	}
	if r.arrival == 0 {
		return 0
	}
	return r.arrival + uint64(time.Since(r.sent).Milliseconds())
}

// accepts reports whether txn may be added to o. A request has one client identity, and either all or none of its
// transactions wait through an outage.
func (o *outgoing) accepts(txn *Txn) bool {
	if txn.ctx.Err() != nil || txn.isNearlyOverdue() {
		return false
	}
	if len(o.txns) == 0 {
		return true
	}
	return txn.Resend.Enabled() == o.Waits && txn.Client.SameIdentity(o.txns[0].Client)
}

// include adds txn to o if all of its commands can be forwarded in that request, and reports whether it did.
func (e *Engine) include(o *outgoing, txn *Txn, withScripts bool) bool {
	const headerSize, lengthSize = 128, 4 // upper bounds for the encoding of a request
	commands := txn.commands()
	if !o.accepts(txn) || len(o.commands)+len(commands) > forward.MaxCommands {
		return false
	}
	next := *o
	classes := make([]string, 0, 16)
	firstWrite := "" // the class of the first command that may write
	for _, c := range commands {
		if c.Command == nil || c.isAbandoned() || !c.Client.SameIdentity(txn.Client) {
			return false
		}
		encoded, class := c.Command.Encode(withScripts)
		next.size += lengthSize + len(encoded)
		if encoded == nil || headerSize+next.size > forward.MaxRequestBytes {
			return false
		}
		next.Commands = append(next.Commands, encoded)
		classes = append(classes, class)
		if c.Writes && firstWrite == "" {
			firstWrite = class
		}
	}
	for i, c := range commands {
		key := e.pauseKey(c, classes[i], firstWrite)
		if e.forwarder.isPaused(key) {
			return false
		}
		next.pauseKeys = append(next.pauseKeys, key)
	}
	next.commands = append(next.commands, commands...)
	next.txns = append(next.txns, txn)
	next.Waits = txn.Resend.Enabled()
	*o = next
	return true
}

// A class of commands that the leader has declined is not forwarded for minPause, plus pauseFactor times the run time
// that the leader has wasted, but at most for maxPause.
const (
	minPause    = time.Second
	pauseFactor = 50
	maxPause    = 30 * time.Second
)

// A forwarder holds what an engine has learned from the leader's responses.
type forwarder struct {
	clock atomic.Pointer[clockReading] // nil until the cluster has been asked
	// pauses is a direct-mapped cache of the latest pauses, indexed by their keys.
	pauses [1024]atomic.Pointer[pause]
}

// A pause is a period in which the commands that resemble a declined command are not forwarded.
type pause struct {
	key   uint64 // see Engine.pauseKey
	until time.Time
}

// pause starts a pause for the commands with the given key. wasted is the leader's run time for the declined request.
func (f *forwarder) pause(key uint64, wasted time.Duration) {
	until := time.Now().Add(min(minPause+pauseFactor*wasted, maxPause))
	f.pauses[key%uint64(len(f.pauses))].Store(&pause{key, until})
}

// isPaused reports whether the commands with the given key must not be forwarded now.
func (f *forwarder) isPaused(key uint64) bool {
	p := f.pauses[key%uint64(len(f.pauses))].Load()
	return p != nil && p.key == key && time.Now().Before(p.until)
}

// pauseKey returns a hash that is the same for all commands that are paused together with command: those of the same
// class and client name. A read is paused only in pipelines whose first write also has the same class, firstWrite.
// Otherwise a site that sends GET and EXPIRE for large values would keep every pipeline with a GET from the leader.
func (e *Engine) pauseKey(command *Txn, class, firstWrite string) uint64 {
	if command.Writes {
		firstWrite = ""
	}
	return maphash.Comparable(e.seed, [...]string{command.Client.Name(), class, firstWrite})
}

// A clockReading says at what cluster time, in Unix milliseconds, a request has reached the leader. That time is 0 if
// the store does not support forwarding.
type clockReading struct {
	sent    time.Time
	arrival uint64
}
