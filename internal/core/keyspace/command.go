package keyspace

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// An Order is what a client's command wants of the store. Its methods are called one after the other, but for
// AppendFailure, which may be called while any runs.
type Command interface {
	// Request is the order as one request to the store, which is the quickest way. The result is false if it takes a
	// [Work].
	Request() (r store.Request, single bool)
	// Heard takes the result of that request.
	OnResult(store.Result)
	// Do carries the order out by a Work, and returns when that is done. The order may be carried out again if it has
	// changed nothing.
	Do(ctx context.Context)
	// Work returns the order as a work that can share a commit with its neighbours in a pipeline, or nil if the order
	// must be executed alone. It must be quick and must change nothing. The work may be dropped without being run.
	Txn() *Txn
	// Worked takes the result of that work, in place of Heard or Do.
	OnTxnDone(error)
	// Writes reports whether the order may change records.
	Writes() bool
	// InDoubt reports whether the order has ended without an answer from the store.
	InDoubt() bool
	// Size returns the size of the response in bytes, or 0 if it is small.
	Size() int
	// Own has the order keep copies of what it has of the client's message, joined: it calls keep once. What it had is
	// lent until then. Own returns the size of any other memory that it has allocated for the message.
	Own(keep func(parts ...[]byte) []byte) (overhead int)

	// Lease returns the order's lease on the Work pool, which pays for its response. Free releases it.
	Lease() *budget.Lease
	// Free gives up the memory of an answer that was told, or that nobody wants any more, or not yet.
	Free()

	serve.Answer
	AppendFailure(dst []byte) []byte
}

// Carry executes an order after all earlier orders of the connection: at once if that needs no waiting, and otherwise
// in the background while the connection is read further. The order is borrowed until Carry returns.
func Dispatch[T any, O interface {
	*T
	Command
}](e *Engine, c *serve.Conn, cmd O) {
	queue := Queue
	if mutant.UnorderedPipes {
		queue = rand.Uint64()
	}
	r, single := cmd.Request()
	if e.isNonBlocking(&r, single) && !c.MustBegin(queue) && e.respondNow(c, cmd, &r, single) {
		return
	}
	j := &job[T, O]{e: e, cmd: *cmd}
	j.Overhead = O(&j.cmd).Own(j.Keep)
	j.Waits, j.Leads = !single, e.keyspace != nil && !e.inMemory
	c.Begin(j, queue)
}

// respondNow executes and answers an order on the connection's goroutine. It reports false if the order reads a value
// for which there is no memory, and must wait in the background.
func (e *Engine) respondNow(c *serve.Conn, cmd Command, r *store.Request, single bool) bool {
	ctx := c.NewContext()
	defer ctx.Cancel()
	defer cmd.Free()
	if single {
		if e.expectRequest(cmd.Lease(), r) != nil {
			return false
		}
		result := store.Do(ctx, e.store, r)
		if e.chargeResult(cmd.Lease(), r, &result) != nil {
			return false
		}
		cmd.OnResult(result)
	} else {
		cmd.Do(ctx)
	}
	c.AnswerPrepaid(cmd, cmd.Lease().Detach(2*cmd.Size()))
	return true
}

// isNonBlocking tells whether the store answers an order from memory.
func (e *Engine) isNonBlocking(r *store.Request, single bool) bool {
	if single {
		return e.nonBlocking != nil && e.nonBlocking.NonBlocking(r.Op)
	}
	return e.inMemory
}

// A job is an order that is carried out while its connection goes on.
type job[T any, O interface {
	*T
	Command
}] struct {
	serve.Call
	e            *Engine
	cmd          T
	storeRequest store.Request

	// running is held by Do. After HasRoom has returned false, the next call of Do may begin before this one has ended.
	running sync.Mutex

	txn   *Txn         // the order as a member of a group; nil until it is needed
	alone bool         // the order must not be part of a group
	group []*job[T, O] // this job and the jobs that have joined it; nil if none has
	names int          // the number of records that the works of group name
}

// Do implements [serve.Request].
func (j *job[T, O]) Do(ctx context.Context) {
	j.running.Lock()
	defer j.running.Unlock()
	if j.group != nil && j.doGroup(ctx) {
		return
	}
	cmd, single := O(&j.cmd), false
	switch j.storeRequest, single = cmd.Request(); {
	case !single:
		cmd.Do(ctx)
		if j.prepay(); cmd.Writes() || j.HasRoom(cmd.Size()) {
			j.finish()
		}
		cmd.Free()
	case j.e.expectRequest(cmd.Lease(), &j.storeRequest) != nil:
		go j.readLargeValue(true)
	case j.e.async == nil:
		j.Done(store.Do(ctx, j.e.store, &j.storeRequest))
	default:
		j.e.async.Start(&j.storeRequest, j.Deadline(), j)
	}
}

// Done implements [store.Completion].
func (j *job[T, O]) Done(result store.Result) {
	if j.storeRequest.Op == store.Load && errors.Is(result.Err, wire.DataRange) {
		go j.readLargeValue(O(&j.cmd).Lease().Prepare(2*wire.MaxValue) != nil)
		return
	}
	j.handleResult(result)
}

// readLargeValue reads a value that is too long for the answer to a LOAD, or for which there was no memory. In that case it
// waits for memory first.
func (j *job[T, O]) readLargeValue(wait bool) {
	ctx, cancel := context.WithDeadline(context.Background(), j.Deadline())
	defer cancel()
	if cmd := O(&j.cmd); wait && cmd.Lease().Wait(ctx) != nil {
		j.handleResult(store.Result{Err: budget.ErrBusy})
		return
	}
	r, err := j.e.Load(ctx, store.Name{Key: string(j.storeRequest.ID)})
	switch {
	case err != nil:
	case r.Version == 0:
		err = wire.NotOK
	case r.Type != wire.TypeString:
		r, err = wire.Record{}, wire.OtherType
	}
	j.handleResult(store.Result{Data: r.Value, Version: r.Version, Timeout: r.Timeout, Flags: r.Flags, Err: err})
}

func (j *job[T, O]) handleResult(result store.Result) {
	cmd := O(&j.cmd)
	switch j.e.chargeResult(cmd.Lease(), &j.storeRequest, &result) {
	case budget.ErrBusy:
		go j.readLargeValue(true)
		return
	case budget.ErrTooLarge:
		result = store.Result{Err: ErrMemoryLimit}
	}
	j.Prepaid = cmd.Lease().Detach(2 * len(result.Data))
	if j.HasRoom(len(result.Data)) {
		cmd.OnResult(result)
		j.finish()
	}
}

// prepay passes the memory for the response and its copy to the connection, and releases the rest of the lease.
func (j *job[T, O]) prepay() {
	cmd := O(&j.cmd)
	j.Prepaid += cmd.Lease().Detach(2 * cmd.Size())
}

// finish ends the job. A write whose outcome is unknown may still be applied, so the commands that wait behind it fail
// rather than overtake it (invariant 7).
func (j *job[T, O]) finish() {
	if cmd := O(&j.cmd); cmd.Writes() && cmd.InDoubt() {
		j.FailFollowers()
	}
	j.Finish()
}

// AppendAnswer implements [serve.Answer].
func (j *job[T, O]) AppendAnswer(dst []byte) []byte { return O(&j.cmd).AppendAnswer(dst) }

// AppendFailure implements [serve.Request].
func (j *job[T, O]) AppendFailure(dst []byte) []byte { return O(&j.cmd).AppendFailure(dst) }

// Status is what an error means to a client: one of this package or of the front end stays as it is, [store.ErrFull]
// too, and any other is a status of the store. It logs what nobody expects.
func (e *Engine) Status(command string, err error, own ...error) error {
	if err == nil {
		return nil
	}
	for _, is := range append(own, ErrWatched, ErrAbandoned, ErrTooLarge, ErrMemoryLimit, ErrNeedsUpgrade, store.ErrFull,
		budget.ErrBusy) {
		if errors.Is(err, is) {
			return is
		}
	}
	var status wire.Status
	if errors.As(err, &status) {
		return status
	}
	if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		e.log.Warn("store failed", "command", command, "error", err)
	}
	return wire.Disconnected
}
