package keyspace

import (
	"context"
	"hash/maphash"
	"sync"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/wire/store"
)

// This file lets commands such as GET, from different connections, share one call of a [store.Batcher]. Each command is
// still a separate read, and the call begins after all of them have arrived (invariant 1 in doc.go).

// shareKey returns the value of serve.Call.ShareKey for a command that consists of the store request r. The result is 0
// unless r reads a value that is expected to be small. A large value needs memory from the budget before it is read.
func (e *Engine) shareKey(r *store.Request) uint64 {
	if e.store.Batcher == nil || r.Op != store.Load || !e.store.Batcher.Batches(r) {
		return 0
	}
	if e.sizes.used.Load() && e.sizeHint(nameOf(r)) > budget.Allowance {
		return 0
	}
	return maphash.Bytes(e.seed, r.ID) + uint64(r.DB)
}

// A sharedRead is a job of any command type that takes part in a batch.
type sharedRead interface {
	// readRequest returns the job's store request.
	readRequest() *store.Request
	// readDone completes the job with the result of its store request.
	readDone(store.Result)
}

// mutantResults holds the latest result for each engine and key. Only mutants use it.
var mutantResults sync.Map

// DoBatch implements [serve.Batched].
func (j *job[T, O]) DoBatch(ctx context.Context, all []serve.Request) (left []serve.Request) {
	requests := make([]*store.Request, len(all))
	for i, one := range all {
		requests[i] = one.(sharedRead).readRequest()
	}
	for i, result := range j.e.store.Batcher.Batch(ctx, requests) {
		if mutant.ReuseSharedRead {
			if old, found := mutantResults.Swap([2]any{j.e, nameOf(requests[i])}, result); found {
				result = old.(store.Result)
			}
		}
		if result.Err == store.ErrAlone {
			left = append(left, all[i])
		} else {
			all[i].(sharedRead).readDone(result)
		}
	}
	return left
}

func (j *job[T, O]) readRequest() *store.Request {
	j.storeRequest, _ = O(&j.cmd).Request()
	return &j.storeRequest
}

func (j *job[T, O]) readDone(result store.Result) {
	j.running.Lock()
	defer j.running.Unlock()
	j.Done(result)
}
