package keyspace

import (
	"cmp"
	"context"
	"errors"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/serve"
)

// All commands of a connection wait in one queue, so they take effect in order (invariant 7). To keep pipelines fast,
// the command at the head of the queue takes the commands behind it into a group, which needs one read and one commit
// (group commit). This is safe because a group is a transaction: its commands run in order, each on the results of the
// earlier ones, and take effect at one instant between the arrival of the last and the response to the first.
//
// A group must not change any response. So each command succeeds or fails by itself, and if the store refuses the group
// as a whole, its commands are executed one at a time.

// Queue is the key under which every request about records is passed to [serve.Conn.Begin].
const Queue uint64 = 0

// maxGroup limits both the commands of a group and the records that they name.
const maxGroup = 256

// groupTxn returns the job's work, or nil if the job cannot be part of a group.
func (j *job[T, O]) groupTxn() *Txn {
	if j.txn == nil && !j.alone {
		j.txn = O(&j.cmd).Txn()
		j.alone = j.txn == nil
	}
	if j.alone {
		return nil
	}
	return j.txn
}

// Join implements [serve.Joiner]. No group forms while memory for responses is short, because a read that precedes a
// write in its group cannot wait for room.
func (j *job[T, O]) Join(request serve.Request) bool {
	next, ok := request.(*job[T, O])
	if !ok || !j.Leads || j.Crowded() || j.groupTxn() == nil || next.groupTxn() == nil {
		return false
	}
	if j.group == nil {
		j.group, j.names = []*job[T, O]{j}, len(j.txn.Names)
	}
	if j.names += len(next.txn.Names); j.names > maxGroup || len(j.group) == maxGroup {
		return false
	}
	j.group = append(j.group, next)
	return true
}

// doGroup executes and finishes as many jobs of the group as fit into one commit, and returns the rest to the queue. It
// reports false if it has executed none: then the caller executes j alone.
func (j *job[T, O]) doGroup(ctx context.Context) bool {
	jobs := j.group
	j.group = nil
	n, err := 0, error(nil)
	if len(jobs) > 1 {
		err = j.e.Do(ctx, combine(jobs, &n))
	}
	switch {
	case mayFitAlone(err):
		for _, member := range jobs {
			member.alone = true
		}
		n = 0
	case err != nil:
		n = len(jobs)
	}
	jobs[max(n, 1)-1].Split()
	for _, unfinished := range jobs[n:] {
		O(&unfinished.cmd).Free() // It may have run in an attempt that was discarded.
	}
	finishGroup(jobs[:n], err)
	return n > 0
}

// combine returns one work that runs the works of jobs in order. It stops early when the batch is full or the responses
// are large, and before a work for which there is no memory. Each run sets *n to the number of works that it completed.
func combine[T any, O interface {
	*T
	Command
}](jobs []*job[T, O], n *int) *Txn {
	whole := &Txn{group: true, Brief: true, Memory: jobs[0].txn.Memory}
	for _, j := range jobs {
		if j.txn.Writes {
			whole.Names = append(whole.Names, j.txn.Names...)
		} else {
			whole.Reads = append(whole.Reads, j.txn.Names...)
		}
		whole.Reads = append(whole.Reads, j.txn.Reads...)
		whole.Writes = whole.Writes || j.txn.Writes
		whole.Brief = whole.Brief && j.txn.Brief
	}
	whole.Run = func(tx *Tx) error {
		b, responses := tx.b, 0
		b.last = false // Later works see the values that these works store.
		*n = 0
		for _, j := range jobs {
			if b.run(j.txn); b.failed != nil || errors.Is(j.txn.err, ErrMemoryLimit) || j.txn.err == budget.ErrBusy {
				break
			}
			*n++
			if responses += O(&j.cmd).Size(); responses > maxBatchBytes || b.isFull() {
				break
			}
		}
		return b.failed
	}
	return whole
}

// hasRoom is [serve.Call.HasRoom] for the responses of jobs, which have size bytes together.
func hasRoom[T any, O interface {
	*T
	Command
}](jobs []*job[T, O], size int) bool {
	jobs[0].prepay()
	return jobs[0].HasRoom(size)
}

// finishGroup hands out the results of jobs, which were executed together. err is the error of their commit.
func finishGroup[T any, O interface {
	*T
	Command
}](jobs []*job[T, O], err error) {
	writes, responses := false, 0
	for _, j := range jobs {
		cmd := O(&j.cmd)
		cmd.OnTxnDone(cmp.Or(err, j.txn.err))
		writes, responses = writes || cmd.Writes(), responses+cmd.Size()
	}
	// Without room for the responses the jobs are executed again later, which is safe only if none of them writes.
	deferred := len(jobs) > 0 && !writes && err == nil && !hasRoom(jobs, responses)
	for _, j := range jobs {
		if !deferred {
			j.prepay()
			j.finish()
		}
		O(&j.cmd).Free()
	}
}
