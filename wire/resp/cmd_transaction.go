package resp

import (
	"math"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	maxQueued  = 32 << 20 // bytes of memory for the commands of a transaction
	queuedCost = 512      // bytes of it that a command takes besides its arguments
	smallReply = 256      // bytes of an answer that is given whatever else there is
)

// A queue has the commands since MULTI.
type queue struct {
	commands []queued
	refused  bool // a command could not be queued, so none will be carried out
}

// A queued command is one with its arguments.
type queued struct {
	*command
	args [][]byte
}

func (cc *clientConn) multi([][]byte) staticReply {
	if cc.queue != nil {
		return "-ERR MULTI calls can not be nested\r\n"
	}
	cc.queue = new(queue)
	return ok
}

// enqueue keeps a command until EXEC.
func (cc *clientConn) enqueue(c *command, args [][]byte) {
	q, size := cc.queue, sizeOf(args)
	if q.refused { // EXEC will discard the transaction.
		cc.conn.Answer(staticReply("+QUEUED\r\n"))
		return
	}
	if refused := cc.reserveTxMemory(queuedCost + size + sliceCost*len(args) + c.multiKeyCost(args)); refused != "" {
		cc.refuse(refused)
		return
	}
	kept, all := make([][]byte, len(args)), make([]byte, 0, size)
	for i, arg := range args {
		all = append(all, arg...)
		kept[i] = all[len(all)-len(arg) : len(all) : len(all)]
	}
	q.commands = append(q.commands, queued{c, kept})
	cc.conn.Answer(staticReply("+QUEUED\r\n"))
}

// hold charges memory that the session keeps until the end of a transaction, or returns a refusal. It does not wait,
// because the session may hold memory already.
func (cc *clientConn) reserveTxMemory(size int) staticReply {
	if cc.txMemory.Used()+size > maxQueued {
		return txTooLarge
	}
	switch cc.txMemory.Grow(size) {
	case budget.ErrBusy:
		return memoryBusy
	case budget.ErrTooLarge:
		return txTooLarge
	}
	return ""
}

// endTransaction forgets what MULTI and WATCH have begun.
func (cc *clientConn) endTransaction() {
	cc.queue, cc.watched, cc.watchPending = nil, nil, false
	cc.txMemory.Release()
}

func (cc *clientConn) discard([][]byte) staticReply {
	if cc.queue == nil {
		return "-ERR DISCARD without MULTI\r\n"
	}
	cc.endTransaction()
	return ok
}

func (cc *clientConn) unwatch([][]byte) staticReply {
	if cc.watched, cc.watchPending = nil, false; cc.queue == nil {
		cc.endTransaction()
	}
	return ok
}

const aborted = staticReply("-EXECABORT Transaction discarded")

// A transaction is what EXEC carries out.
type transaction struct {
	steps  []step
	writes bool
}

// A step is a command of a transaction, or the answer to one that has nothing to do with records.
type step struct {
	queued
	staticReply
	dialect // HELLO may be among them
}

// prepareExec makes a transaction of the queue, or says why there is none.
func (cc *clientConn) prepareExec([][]byte) staticReply {
	switch {
	case cc.queue == nil:
		return "-ERR EXEC without MULTI\r\n"
	case cc.queue.refused:
		cc.endTransaction()
		return aborted + " because of previous errors.\r\n"
	}
	if cc.watchPending {
		cc.endTransaction()
		return staticReply(cc.appendNullArray(nil))
	}
	t := &transaction{steps: make([]step, len(cc.queue.commands))}
	commands := cc.queue.commands
	cc.current.watched = cc.watched
	cc.queue, cc.watched = nil, nil
	for i, c := range commands {
		t.steps[i].queued, t.steps[i].dialect, t.writes = c, cc.dialect, t.writes || c.writes
		if c.do != nil {
			continue
		}
		t.steps[i].staticReply = cc.runQueued(c)
	}
	cc.current.requestBytes += cc.txMemory.Detach(math.MaxInt) // the call gives it back
	cc.current.transaction = t
	return ""
}

// runQueued executes a queued command that needs no records, and charges its reply to the transaction.
func (cc *clientConn) runQueued(c queued) staticReply {
	scratch := cc.conn.Budget().Work.Lease()
	defer scratch.Release()
	if err := scratch.Grow(c.runCost(cc.s, c.args)); err != nil {
		return memoryRefusal(err)
	}
	answer := c.run(cc, c.args)
	if len(answer) > smallReply && cc.reserveTxMemory(replyCopies*len(answer)) != "" {
		return replyTooLarge
	}
	return answer
}

// exec carries out EXEC: all commands at one moment. One that is refused has changed nothing, and the others go on.
func (c *call) exec() error {
	t, sub := c.transaction, *c // since c may be answered as failed meanwhile
	sub.out = appendHeader(sub.out, '*', len(t.steps))
	for i := range t.steps {
		st := &t.steps[i]
		if sub.command, sub.args, sub.dialect = st.command, st.args, st.dialect; st.do == nil {
			sub.fits(len(st.staticReply)) // The command has been executed, so it cannot be refused for the size of its reply.
			if c.replyCharged = sub.replyCharged; sub.starved {
				return budget.ErrBusy
			}
			sub.out = append(sub.out, st.staticReply...)
			continue
		}
		from := len(sub.out)
		err := sub.execute()
		c.replyCharged = sub.replyCharged
		if err != nil {
			return err
		}
		sub.noteResult(nestedResult{command: st.command, outcome: sub.outcome}, sub.out[from:])
	}
	c.out, c.db, c.changed, c.afterReply, c.results = sub.out, sub.db, sub.changed, sub.afterReply, sub.results
	return nil
}

// names are those of all commands.
func (t *transaction) names(c *call) (names []store.Name) {
	sub := *c
	for i := range t.steps {
		if st := &t.steps[i]; st.do != nil {
			sub.command, sub.args = st.command, st.args
			names = sub.names(names)
		}
	}
	return names
}

// watch carries out WATCH: it notes the versions that the keys' records have, unless they are watched already.
func (c *call) watch() error {
	versions := make(map[store.Name]uint64)
	for _, key := range c.args[1:] {
		r, err := c.getMeta(key)
		if err != nil {
			return err
		}
		version := uint64(0)
		if r != nil {
			version = r.Version
		}
		versions[store.Name{DB: c.db, Key: string(key)}] = version
	}
	c.ok()
	c.outcome = wire.OK
	c.afterReply = func() {
		c.client.watchPending = false
		if c.client.watched == nil {
			c.client.watched = make(map[store.Name]uint64)
		}
		for n, v := range versions {
			if _, twice := c.client.watched[n]; !twice {
				c.client.watched[n] = v
			}
		}
	}
	return nil
}

// prepareWatch refuses WATCH where it can't be. Until it is answered nobody knows whether the records have changed.
func (cc *clientConn) prepareWatch(args [][]byte) staticReply {
	if cc.queue != nil {
		return "-ERR WATCH inside MULTI is not allowed\r\n"
	}
	size := 0
	for _, key := range args[1:] {
		if refused := checkKey(key); refused != "" {
			return refused
		}
		size += len(key) + queuedCost
	}
	if refused := cc.reserveTxMemory(size); refused != "" {
		return refused
	}
	cc.watchPending = true
	return ""
}
