package keyspace

import (
	"context"
	"crypto/rand"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/internal/core/forward"
	"github.com/distcache/distcache/internal/core/resend"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file sends a batch to the leader instead of executing it; package forward has the invariants. The batch keeps
// its key locks meanwhile. So a sender has few requests per key in flight, and a backlog travels in large requests.

// A Forwardable is a command that the leader may be able to execute.
type Forwardable interface {
	// RunsScript reports whether the command may read records that its transaction does not name.
	RunsScript() bool
	// Encode encodes the command for a [Decoder], with the source of its scripts if withScripts is true. It returns nil
	// if the command must be executed here. After the leader has declined a command, the engine stops forwarding those
	// of the same class for a while.
	Encode(withScripts bool) (command []byte, class string)
	// SetResult takes the place of Txn.Run. It reports whether result is a valid encoding.
	SetResult(result []byte) bool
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
// the cluster is too old for forwarding.
type clockReading struct {
	sent    time.Time
	arrival uint64
}

// An outgoing is a request that is being forwarded.
type outgoing struct {
	forward.Request
	txns      []*Txn   // the transactions of the batch that the request covers
	commands  []*Txn   // the same transactions, with each group replaced by its members
	pauseKeys []uint64 // the result of Engine.pauseKey for each command
	size      int
}

// commands returns the members of txn if it is a group, and otherwise txn itself.
func (txn *Txn) commands() []*Txn {
	if txn.members != nil {
		return txn.members
	}
	return []*Txn{txn}
}

// needsSeveralRequests reports whether executing txn here would probably take more than one request to the store.
func (txn *Txn) needsSeveralRequests() bool {
	for _, c := range txn.commands() {
		if c.Command != nil && (txn.Writes && len(c.Names)+len(c.Watched) > 0 || c.Command.RunsScript()) {
			return true
		}
	}
	return false
}

// CanForward reports whether another process may be there to execute the engine's commands.
func (e *Engine) CanForward() bool { return e.store.Sender != nil && e.store.Sender.CanForward() }

// forward has the leader execute the first transactions of txns, and returns how many are finished. If that is none,
// nothing has had an effect, and the caller must execute them.
func (e *Engine) forward(txns []*Txn) int {
	if !txns[0].needsSeveralRequests() || !e.CanForward() {
		return 0
	}
	for _, withScripts := range [...]bool{false, true} {
		o := outgoing{Request: forward.Request{Arrival: e.expectedArrival(txns[0].ctx)}}
		for i := 0; o.Arrival != 0 && i < len(txns) && e.include(&o, txns[i], withScripts); {
			i++
		}
		if len(o.txns) == 0 {
			break
		}
		sent := time.Now()
		response, known := e.exchange(&o)
		if response.Arrival != 0 {
			e.forwarder.clock.Store(&clockReading{sent, response.Arrival})
		}
		if !known {
			return o.failInDoubt()
		}
		switch response.Outcome {
		case forward.Executed, forward.Stored:
			return e.deliver(&o, &response, sent)
		case forward.Denied:
			txns[0].err = wire.Denied
			return 1
		case forward.NeedsScripts:
			continue
		case forward.Late:
			e.forwarder.clock.Store(nil)
		case forward.Declined:
			e.forwarder.pause(o.pauseKeys[response.Cause], response.Spent)
		}
		break
	}
	return 0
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
	return txn.Resend.Enabled() == o.Waits && access.SameIdentity(txn.Client, o.txns[0].Client)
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
		if c.Command == nil || c.isAbandoned() || !access.SameIdentity(c.Client, txn.Client) {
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

// exchange sends o to the leader, and reports whether its outcome is known.
func (e *Engine) exchange(o *outgoing) (response forward.Response, known bool) {
	ctx, cancel := sharedContext(o.txns)
	defer cancel()
	deadline, _ := ctx.Deadline()
	o.Timeout = max(time.Until(deadline), 0)
	rand.Read(o.Key[:])
	write := newWrite(o.txns)
	switch b, err := e.store.Sender.Forward(resend.With(ctx, write), o.txns[0].Client, o.Encode()); {
	case err == nil:
		return forward.ParseResponse(b, &o.Request)
	case resend.NoResponse(err) && !write.Unsent():
		return response, false
	}
	return forward.Response{Outcome: forward.Declined}, true
}

// failInDoubt gives an unknown outcome to the transactions of o that may write, and returns the number of transactions.
func (o *outgoing) failInDoubt() int {
	for _, txn := range o.txns {
		txn.err = wire.Disconnected
		if !txn.Writes {
			txn.err = ErrNotExecuted
		}
		if txn.members != nil {
			txn.setExecuted(len(txn.members))
		}
	}
	return len(o.txns)
}

// deliver passes the leader's results to the commands of o, and returns the number of finished transactions.
func (e *Engine) deliver(o *outgoing, response *forward.Response, sent time.Time) (finished int) {
	left, renewals, ok := parseReply(response.Reply, o.commands, response.Version)
	if !ok {
		return o.failInDoubt()
	}
	for ; left > 0; finished++ {
		txn := o.txns[finished]
		n := min(left, len(txn.commands()))
		left -= n
		if txn.members != nil {
			txn.err = nil
			txn.setExecuted(n)
		}
	}
	if o.Waits && time.Since(sent) > o.txns[0].Resend.Timeout {
		e.correctTimes(o.txns[0], sent, lateRepairs{renewals: renewals})
	}
	return finished
}
