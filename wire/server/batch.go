package server

import (
	"bytes"
	"context"

	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Requests are carried out together in two ways: those on one id that wait for each other are joined, and those on
// different ids that arrive together are a batch.

// Join implements [serve.Joiner]: changes can be carried out together, and reads that ask for the same.
func (r *request) Join(next serve.Request) bool {
	n := next.(*request)
	together := r.s.sequencer != nil && n.Request.Op.Changes() && n.id.Client == r.id.Client
	if !r.Request.Op.Changes() {
		together = r.s.async == nil && n.Request.Op == r.Request.Op && n.Brief == r.Brief && bytes.Equal(n.ID, r.ID)
	}
	if together {
		r.joined = append(r.joined, n)
	}
	return together
}

// changeAll carries out the request and those behind it.
func (r *request) changeAll(ctx context.Context) {
	all := append([]serve.Request{r}, r.joined...)
	requests, ids := storeRequests(all)
	for len(all) > 0 && ctx.Err() == nil {
		results := r.s.sequencer.Change(r.withRequestIDs(ctx, ids), requests)
		for i, result := range results {
			all[i].(*request).Done(result)
		}
		all, requests, ids = all[len(results):], requests[len(results):], ids[len(results):]
	}
	for _, overdue := range all {
		overdue.(*request).Done(store.Result{Err: wire.Disconnected})
	}
}

// The kinds of batches.
const (
	notBatched = iota
	readBatch
	writeBatch
	dedupWriteBatch // each has an identity
)

// batchKind is the request's [serve.Call].Batch.
func (r *request) batchKind() uint8 {
	switch {
	case r.s.batcher == nil || !r.s.batcher.Batches(&r.Request):
		return notBatched
	case r.Request.Op.Reads():
		return readBatch
	case r.id.Client == 0:
		return writeBatch
	}
	return dedupWriteBatch
}

// DoBatch implements [serve.Batched].
func (r *request) DoBatch(ctx context.Context, all []serve.Request) (left []serve.Request) {
	requests, ids := storeRequests(all)
	for i, result := range r.s.batcher.Batch(r.withRequestIDs(ctx, ids), requests) {
		if result.Err == store.ErrAlone {
			left = append(left, all[i])
		} else {
			all[i].(*request).Done(result)
		}
	}
	return left
}

// storeRequests is what requests ask of the store, and under which identities.
func storeRequests(all []serve.Request) (requests []*store.Request, ids []wire.Identity) {
	requests, ids = make([]*store.Request, len(all)), make([]wire.Identity, len(all))
	for i, one := range all {
		r := one.(*request)
		requests[i], ids[i] = &r.Request, r.id
	}
	return requests, ids
}

// under gives a store the identities of requests that are carried out with this one, if this one has any.
func (r *request) withRequestIDs(ctx context.Context, ids []wire.Identity) context.Context {
	if r.id.Client == 0 {
		return ctx
	}
	return store.Once(ctx, ids...)
}
