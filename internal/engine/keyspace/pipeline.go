package keyspace

import (
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
)

// This file implements group commit for pipelined commands. All commands of a connection wait in one queue, so they
// take effect in order (invariant 7 in doc.go). To keep pipelines fast, the command at the head of the queue forms a
// group with the commands behind it, and the group needs only one read and one commit.
//
//  1. A group is one transaction. Its commands run in order, each on the results of the earlier ones, and take effect
//     at one instant between the arrival of the last command and the response to the first.
//     Tests: TestPipelineRepliesLikeSingleCommands, TestRefusedGroupIsSplit.
//  2. Each command succeeds or fails individually. A group that the store refuses as a whole has no effect.
//     Tests: TestPipelineRepliesLikeSingleCommands, TestRefusedGroupIsSplit.
//  3. After a refusal, each command gets the response that it would get alone. A full store judges the net effect of a
//     commit, so it may refuse a new hash, but admit it together with a later EXPIRE or DEL. The bounds of smaller
//     groups would thus decide which fields of a session are stored. So near a refusal, every command that may add
//     data runs alone. That includes the next commands of the pipeline, because a group may end within a session.
//     Tests: TestPipelinesInAFullStore, TestRefusalStoresNoHalfSession.

// Queue is the key that all commands on records pass to [serve.Conn.Begin]. Requests with the same key execute in
// order, so this keeps a connection's commands in order.
const Queue uint64 = 0

// maxGroup limits the number of pipelined commands that share one commit, and also the number of records that they
// name.
const maxGroup = 256

// groupTxn returns the job's command as a transaction, or nil if the command cannot share a commit with other commands.
func (j *job[T, O]) groupTxn() *Txn {
	if j.IsNearRefusal() && O(&j.cmd).MayAdd() {
		j.alone = true
	}
	if j.txn == nil && !j.alone {
		j.txn = O(&j.cmd).Txn()
		j.alone = j.txn == nil
	}
	if j.alone {
		return nil
	}
	return j.txn
}

// groupedNames returns the number of records that the job's command names. ok is false if the command cannot be part of
// a group.
func (j *job[T, O]) groupedNames() (n int, ok bool) {
	if j.isLoad && !j.alone { // Its group may need no transaction; see loadgroup.go.
		return 1, true
	}
	if txn := j.groupTxn(); txn != nil {
		return len(txn.Names), true
	}
	return 0, false
}

// Join adds request, which is queued behind j on the same connection, to the commands that share j's commit. It reports
// whether that was possible. The server calls Join through the interface [serve.Joiner].
//
// Join refuses while the server's output buffers are nearly full. In that state, a read may have to be discarded and
// repeated later. If a later write had been committed with the read, the repeated read would wrongly see that write.
func (j *job[T, O]) Join(request serve.Request) bool {
	next, ok := request.(*job[T, O])
	if !ok || !j.Leads || j.Crowded() {
		return false
	}
	if j.group == nil {
		if j.names, ok = j.groupedNames(); !ok {
			return false
		}
		j.group = []*job[T, O]{j}
	}
	names, ok := next.groupedNames()
	if !ok {
		return false
	}
	j.names += names
	if j.names > maxGroup || len(j.group) == maxGroup {
		return false
	}
	j.group = append(j.group, next)
	return true
}

// doGroup executes j and the pipelined commands grouped with it in one commit. Commands that do not fit into the commit
// go back to the connection's queue. doGroup returns false if it executed no command; the caller must then execute j
// alone.
func (j *job[T, O]) doGroup(ctx context.Context) bool {
	jobs := j.group
	j.group = nil
	n, err := 0, error(nil)
	if len(jobs) > 1 {
		n, err = loadGroup(ctx, jobs)
	}
	isLoaded := n > 0
	if len(jobs) > 1 && !isLoaded && err == nil {
		err = j.e.Do(ctx, combine(jobs, &n))
	}
	switch {
	case err == ErrNotExecuted && j.postponable() != nil: // The first command waits for the store, the others for it.
		j.Split()
		for _, member := range jobs[1:] {
			O(&member.cmd).Free()
		}
		O(&j.cmd).OnTxnDone(err)
		return j.postpone()
	case mayFitAlone(err):
		splitRefused(jobs)
		n = 0
	case err == ErrAbandoned:
		n = 0
	case err != nil:
		n = len(jobs)
	}
	jobs[max(n, 1)-1].Split()
	for _, unfinished := range jobs[n:] {
		O(&unfinished.cmd).Free() // Release any memory that the command still holds from an attempt that was discarded.
	}
	for _, member := range jobs[:n] {
		switch {
		case err != nil:
			O(&member.cmd).OnTxnDone(err)
		case !isLoaded:
			O(&member.cmd).OnTxnDone(member.txn.err)
		}
	}
	finishGroup(jobs[:n], err)
	return n > 0
}

// splitRefused decides how to retry jobs, a group that the store has refused as a whole. The commands that may add data
// will run alone. The others still share commits, because one connection may carry all pages of a web server: among
// pages that send GET and EXPIRE, a refused login costs about 4 log entries. If no command may add data, all run alone.
func splitRefused[T any, O interface {
	*T
	Command
}](jobs []*job[T, O]) {
	if slices.ContainsFunc(jobs, func(j *job[T, O]) bool { return O(&j.cmd).MayAdd() }) {
		jobs[len(jobs)-1].NoteRefusal()
		return
	}
	for _, j := range jobs {
		j.alone = true
	}
}

// combine merges the pipelined commands in jobs into one transaction that runs them in order. The transaction stops
// early if its writes or its responses grow too large, or if a command runs out of memory or is abandoned. On each run
// it sets *n to the number of commands completed.
func combine[T any, O interface {
	*T
	Command
}](jobs []*job[T, O], n *int) *Txn {
	for _, j := range jobs {
		if j.txn == nil {
			j.txn = O(&j.cmd).Txn()
		}
	}
	whole := &Txn{group: true, Brief: true, Memory: jobs[0].txn.Memory, Client: jobs[0].txn.Client,
		Resend: jobs[0].txn.Resend, members: make([]*Txn, 0, len(jobs))}
	if whole.Resend != nil { // If any command that has run is abandoned, then so is the youngest.
		whole.Abandoned = func() bool { return *n > 0 && jobs[*n-1].txn.isAbandoned() }
	}
	for _, j := range jobs {
		if j.txn.Resend == nil { // The write of a command that does not wait must never be sent late.
			whole.Resend = nil
		}
		whole.addNames(j.txn)
		whole.members = append(whole.members, j.txn)
	}
	whole.setExecuted = func(executed int) { *n = executed }
	whole.Run = func(tx *Tx) error {
		b, responses := tx.b, 0
		defer b.readAhead.endGroup()
		// More pipelined commands may follow and read what a command writes. Clearing the field last makes Tx.Put keep
		// its own copy of each value for them.
		b.last = false
		*n = 0
		for i, j := range jobs {
			b.readAhead.startCommand(whole.members[i:], responses)
			b.run(j.txn)
			if b.failed != nil || j.txn.lacksMemory() || j.txn.err == ErrAbandoned {
				break
			}
			*n++
			responses += O(&j.cmd).Size()
			if responses > maxBatchBytes || b.isFull() {
				break
			}
		}
		return b.failed
	}
	return whole
}

// lacksMemory reports whether the latest run of txn has failed for lack of memory.
func (txn *Txn) lacksMemory() bool {
	return errors.Is(txn.err, ErrMemoryLimit) || txn.err == budget.ErrBusy
}

// addNames makes the group txn lock and prefetch the records of one of its members.
func (txn *Txn) addNames(member *Txn) {
	names := &txn.Reads
	if member.Writes {
		names = &txn.Names
	}
	*names = append(*names, member.Names...)
	for n := range member.Watched {
		*names = append(*names, n)
	}
	txn.Reads = append(txn.Reads, member.Reads...)
	txn.Writes = txn.Writes || member.Writes
	txn.Publishes = txn.Publishes || member.Publishes
	txn.Brief = txn.Brief && member.Brief
}

// reserveRoom reserves output buffer space for the responses of jobs, which have executed in one commit. It returns how
// many of the jobs must finish now. The others are executed again later: they go back to the connection's queue, or the
// first job is postponed until there is space; see [serve.Call.HasRoom].
//
// Only the reads after the group's last write can be repeated. An earlier read would wrongly see that write.
func reserveRoom[T any, O interface {
	*T
	Command
}](jobs []*job[T, O]) int {
	sizes := make([]int, 0, maxGroup)
	total, unrepeatable := 0, 0
	for i, j := range jobs {
		cmd := O(&j.cmd)
		sizes = append(sizes, cmd.Size())
		total += sizes[i]
		if cmd.Writes() {
			unrepeatable = i + 1
		}
	}
	first := jobs[0]
	if unrepeatable == 0 {
		first.prepay()
		if !first.HasRoom(total) {
			return 0
		}
	}
	n := max(unrepeatable, first.ShareRoom(sizes))
	if n < len(jobs) {
		jobs[n-1].Split()
	}
	return n
}

// finishGroup delivers the results of the pipelined commands in jobs, which were executed in one commit. err is the
// error of that commit. It discards the responses of reads that do not fit in the output buffer.
func finishGroup[T any, O interface {
	*T
	Command
}](jobs []*job[T, O], err error) {
	n := len(jobs)
	if n > 0 && err == nil {
		n = reserveRoom(jobs)
	}
	// Free the discarded responses first, because their commands start again as soon as the others have finished.
	for _, j := range jobs[n:] {
		O(&j.cmd).Free()
	}
	for _, j := range jobs[:n] {
		j.prepay()
		j.finish()
		O(&j.cmd).Free()
	}
}
