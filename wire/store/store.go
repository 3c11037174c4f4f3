// Package store defines what keeps sessions: the [Store] interface, which every listener serves and which names no
// operation code of any protocol, and [Memory], the store that keeps sessions in this process only.
//
// Other stores are raftstore's, which is replicated, and proxy's, which asks servers. Optional interfaces say what else
// a store can do: [Records], which is shared state, [NonBlocking], [AsyncStore], [Sequencer], [Batcher],
// [Guide], [Readier] and [Counter].
package store

import (
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/wire"
)

// A Store keeps sessions.
//
// Any number of goroutines may call it at once. A call may block until its context is done, and no longer: then it
// returns [wire.Disconnected] (or the context's error, which a listener answers the same way). The client hears what a
// store returns: nil is OK, a [wire.Status] is that status, but for a Get any other than NotOK is Disconnected. Any
// other error is answered Disconnected and logged, so an error must not contain session data.
//
// At the deadline a listener answers Disconnected by itself, whether the call has returned or not. A call that outlives
// its context delays the listener's Close, and counts against the listener's bound on requests, until it returns. A
// panic in a store is not recovered.
//
// The caller owns id and data: a store that keeps them copies them before it returns. What Get returns belongs to the
// caller, who does not write to it.
//
// Wrap a store with [Func], and don't embed it in a struct: the struct has the methods of the store's optional
// interfaces too, such as Start of [AsyncStore], and a listener calls these in place of those that the struct
// overrides.
type Store interface {
	// Add stores a session for the given time. It returns MatchingSession when a live session has that id; that session
	// is left as it was. NotOK says that there is no room. The caller has checked the arguments with [wire.CheckAdd].
	Add(ctx context.Context, id, data []byte, timeout time.Duration) error
	// Get returns a live session's data, or NotOK.
	Get(ctx context.Context, id []byte) ([]byte, error)
	// Remove deletes a live session, or returns NotOK.
	Remove(ctx context.Context, id []byte) error
	// Have tells whether a live session has that id: nil or NotOK.
	Have(ctx context.Context, id []byte) error
}

// An Op is an operation on a store.
type Op uint8

// The operations of [Store].
const (
	Add Op = iota
	Get
	Remove
	Have
)

// Changes tells whether the operation stores or deletes one session or record.
func (op Op) Changes() bool { return op == Add || op == Remove || op == Put || op == Erase }

// Reads tells whether the operation looks for one session or record.
func (op Op) Reads() bool { return op == Get || op == Have || op == Load }

// A Request is a call of a method of [Store] or [Records] as a value.
type Request struct {
	Op      Op
	ID      []byte         // or a record's key
	Data    []byte         // of an Add; the value of a Put
	Timeout time.Duration  // of an Add or a Put
	Flags   uint32         // of a Put
	If      wire.Condition // of a Put or an Erase
	Brief   bool           // of a Load: without the value

	KeepExpiry bool // of a Put; see wire.Record
}

// PutRequest is a call of [Records].Put.
func PutRequest(key []byte, r *wire.Record, c wire.Condition) *Request {
	return &Request{Op: Put, ID: key, Data: r.Value, Timeout: r.Timeout, Flags: r.Flags, If: c,
		KeepExpiry: r.KeepExpiry}
}

// A Result is the result of a request: an error as [Store] has it, or none and what the method returned.
type Result struct {
	Data    []byte        // of a Get; the value of a Load
	Version uint64        // of a Load or a Put
	Timeout time.Duration // of a Load
	Flags   uint32        // of a Load
	Err     error
}

// Do calls the method of s that r.Op names. The result of one of [Records] is Disconnected if s has none of them.
func Do(ctx context.Context, s Store, r *Request) (result Result) {
	switch r.Op {
	case Add:
		result.Err = s.Add(ctx, r.ID, r.Data, r.Timeout)
	case Get:
		result.Data, result.Err = s.Get(ctx, r.ID)
	case Remove:
		result.Err = s.Remove(ctx, r.ID)
	case Have:
		result.Err = s.Have(ctx, r.ID)
	default:
		records, ok := s.(Records)
		if !ok {
			return Result{Err: wire.Disconnected}
		}
		return doRecord(ctx, records, r)
	}
	return result
}

func doRecord(ctx context.Context, s Records, r *Request) (result Result) {
	switch r.Op {
	case Load:
		var l wire.Record
		l, result.Err = s.Load(ctx, r.ID, !r.Brief)
		result.Data, result.Version, result.Timeout, result.Flags = l.Value, l.Version, l.Timeout, l.Flags
	case Put:
		p := wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout, KeepExpiry: r.KeepExpiry}
		result.Version, result.Err = s.Put(ctx, r.ID, p, r.If)
	case Erase:
		result.Err = s.Erase(ctx, r.ID, r.If)
	case Clear:
		result.Err = s.Clear(ctx)
	}
	return result
}

// A NonBlocking is a [Store] that can tell which of its calls answer from memory. A listener makes such calls on the
// connection's own goroutine, which spares a hand-over. All other calls get a goroutine of their own, so that the
// connection's next request need not wait for them.
//
// NonBlocking is asked before each request and must be quick. True is a promise that a call of that operation, made
// now, does not wait for the network, a disk or other callers: until the call returns, its connection is not served. A
// call that has to wait nevertheless is still bound by its context.
type NonBlocking interface {
	NonBlocking(op Op) bool
}

// An AsyncStore is a [Store] that carries requests out without a goroutine that waits for each, as a store can that
// sends requests to another server. A listener then calls Start instead of the Store's methods.
//
// Start begins a request and returns without waiting for its end. done is told how the request ended: exactly once, on
// any goroutine, maybe before Start returns, and soon after the deadline at the latest. By then the listener has
// answered Disconnected by itself. The caller owns r, its ID and its Data again when Start has returned. The data of a
// Get are lent until Done returns. A listener's Close does not wait for requests that have begun.
type AsyncStore interface {
	Store
	Start(r *Request, deadline time.Time, done Completion)
}

// A Sequencer is a [Store] that carries out several requests on one id in about the time of one. A listener hands it
// those that a client has sent without waiting for answers.
//
// Change carries out the first of these requests, at least one, in order: as if each was called when the one before had
// returned. All are changes: see [Op.Changes]. It returns a result for each that it has carried out; the caller asks
// for the rest again. What [Store] says of its methods holds for Change too.
type Sequencer interface {
	Store
	Change(ctx context.Context, rs []*Request) []Result
}

// A Batcher is a [Store] that carries out requests on different ids for about the cost of one. A listener hands it
// those that have arrived together.
type Batcher interface {
	Store
	// Batches tells whether a request may be in a batch. Only reads and changes may: see [Op.Reads] and [Op.Changes].
	// It must be quick.
	Batches(r *Request) bool
	// Batch carries out such requests, all reads or all changes, in any order, and returns a result for each. What
	// [Store] says of its methods holds for Batch too.
	Batch(ctx context.Context, rs []*Request) []Result
}

// ErrAlone is the result of a request that a [Batcher] has left out. The caller asks for it again, by itself.
var ErrAlone = errors.New("not carried out in a batch")

// A Guide is a [Store] that is one of several with the same data, of which one answers sooner than the others. A
// listener tells the proxies that ask.
type Guide interface {
	// WhomToAsk names this store, and another that gives the same answers sooner, "" if it knows of none. No two stores
	// anywhere have the same name. The answer comes from memory.
	WhomToAsk() (self, better string)
}

// A Completion is told how a request ended. Done does not wait for the client, so it may be called where waiting would
// hold up others.
type Completion interface {
	Done(Result)
}

// A Counter is a [Store] that knows how much it has. Any number of goroutines may call it at once.
type Counter interface {
	// Len is the number of live sessions and records.
	Len() int
	// Size is how many bytes their ids, keys and data have, and how many they may have, 0 for any number.
	Size() (bytes, limit uint64)
	// Dropped is how many were dropped when they expired, and how many before, because of a limit.
	Dropped() (expired, evicted uint64)
	// EvictedRecords is how many of those evicted were records, and not sessions.
	EvictedRecords() uint64
}
