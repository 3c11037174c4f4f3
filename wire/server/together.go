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
	together := r.s.inOrder != nil && n.Request.Op.Changes() && n.id.Client == r.id.Client
	if !r.Request.Op.Changes() {
		together = r.s.async == nil && n.Request.Op == r.Request.Op && n.Brief == r.Brief && bytes.Equal(n.ID, r.ID)
	}
	if together {
		r.behind = append(r.behind, n)
	}
	return together
}

// changeAll carries out the request and those behind it.
func (r *request) changeAll(ctx context.Context) {
	all := append([]serve.Request{r}, r.behind...)
	asked, ids := askedBy(all)
	for len(all) > 0 && ctx.Err() == nil {
		results := r.s.inOrder.Change(r.under(ctx, ids), asked)
		for i, result := range results {
			all[i].(*request).Done(result)
		}
		all, asked, ids = all[len(results):], asked[len(results):], ids[len(results):]
	}
	for _, overdue := range all {
		overdue.(*request).Done(store.Result{Err: wire.Disconnected})
	}
}

// The kinds of batches.
const (
	alone = iota
	reads
	changes
	changesOnce // each has an identity
)

// batchKind is the request's [serve.Call].Batch.
func (r *request) batchKind() uint8 {
	switch {
	case r.s.batcher == nil || !r.s.batcher.Batches(&r.Request):
		return alone
	case r.Request.Op.Reads():
		return reads
	case r.id.Client == 0:
		return changes
	}
	return changesOnce
}

// DoBatch implements [serve.Batched].
func (r *request) DoBatch(ctx context.Context, all []serve.Request) (left []serve.Request) {
	asked, ids := askedBy(all)
	for i, result := range r.s.batcher.Batch(r.under(ctx, ids), asked) {
		if result.Err == store.ErrAlone {
			left = append(left, all[i])
		} else {
			all[i].(*request).Done(result)
		}
	}
	return left
}

// askedBy is what requests ask of the store, and under which identities.
func askedBy(all []serve.Request) (asked []*store.Request, ids []wire.Identity) {
	asked, ids = make([]*store.Request, len(all)), make([]wire.Identity, len(all))
	for i, one := range all {
		r := one.(*request)
		asked[i], ids[i] = &r.Request, r.id
	}
	return asked, ids
}

// under gives a store the identities of requests that are carried out with this one, if this one has any.
func (r *request) under(ctx context.Context, ids []wire.Identity) context.Context {
	if r.id.Client == 0 {
		return ctx
	}
	return store.Once(ctx, ids...)
}
