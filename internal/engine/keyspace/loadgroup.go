package keyspace

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/base/strarena"
	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/wire/store"
)

// This file executes a group (pipeline.go) without a transaction, if each of its commands is one store.Load, as GET is.
// The commands get their records from one atomic read, which begins after the last of them has arrived. So the rules of
// groups hold. Tests: TestPipelineOfGetsIsOneRead, TestPipelineRepliesLikeSingleCommands.

// loadGroup tries to execute jobs with one call of Engine.LoadFirst. It returns the number of leading jobs that have
// got their results. If that is 0 and err is nil, the group needs a transaction. The only error is ErrNotExecuted.
func loadGroup[T any, O interface {
	*T
	Command
}](ctx context.Context, jobs []*job[T, O]) (n int, err error) {
	if slices.ContainsFunc(jobs, func(j *job[T, O]) bool { return !j.isLoad }) {
		return 0, nil
	}
	first, names := jobs[0], namesOfLoads(jobs)
	if first.e.readHint(names) > store.MaxRead/2 { // A transaction reads large values ahead; see readahead.go.
		return 0, nil
	}
	lease := O(&first.cmd).Lease()
	records, err := first.e.LoadFirst(ctx, first.client, names, lease)
	if resend.NoResponse(err) {
		return 0, ErrNotExecuted
	}
	size := 0
	for i := range records {
		size += len(records[i].Value)
	}
	if len(records) == 0 || lease.Grow(size) != nil { // reserveRoom accounts for the encoded copies.
		lease.Release()
		return 0, nil
	}
	for i := range records {
		O(&jobs[i].cmd).OnResult(store.LoadResult(&records[i]))
	}
	return len(records), nil
}

// namesOfLoads returns the names of the records that jobs read. All keys share one allocation.
func namesOfLoads[T any, O interface {
	*T
	Command
}](jobs []*job[T, O]) []store.Name {
	size := 0
	for _, j := range jobs {
		size += len(j.readRequest().ID)
	}
	var keys strarena.Arena
	keys.Grow(size)
	names := make([]store.Name, len(jobs))
	for i, j := range jobs {
		names[i] = store.Name{DB: j.storeRequest.DB, Key: keys.String(j.storeRequest.ID)}
	}
	return names
}
