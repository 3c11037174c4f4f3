package resp

import (
	"math"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	maxQueued   = 32 << 20 // bytes of memory for the commands of a transaction
	queuedCost  = 512      // bytes of it that a command takes besides its arguments
	smallAnswer = 256      // bytes of an answer that is given whatever else there is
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

func (n *session) multi([][]byte) words {
	if n.queue != nil {
		return "-ERR MULTI calls can not be nested\r\n"
	}
	n.queue = new(queue)
	return ok
}

// enqueue keeps a command until EXEC.
func (n *session) enqueue(c *command, args [][]byte) {
	q, size := n.queue, sizeOf(args)
	if q.refused { // EXEC will discard the transaction.
		n.conn.Answer(words("+QUEUED\r\n"))
		return
	}
	if refused := n.hold(queuedCost + size + sliceCost*len(args) + c.takes(args)); refused != "" {
		n.refuse(refused)
		return
	}
	kept, all := make([][]byte, len(args)), make([]byte, 0, size)
	for i, arg := range args {
		all = append(all, arg...)
		kept[i] = all[len(all)-len(arg) : len(all) : len(all)]
	}
	q.commands = append(q.commands, queued{c, kept})
	n.conn.Answer(words("+QUEUED\r\n"))
}

// hold charges memory that the session keeps until the end of a transaction, or returns a refusal. It does not wait,
// because the session may hold memory already.
func (n *session) hold(size int) words {
	if n.held.Used()+size > maxQueued {
		return noRoom
	}
	switch n.held.Grow(size) {
	case budget.ErrBusy:
		return memoryBusy
	case budget.ErrTooLarge:
		return noRoom
	}
	return ""
}

// endTransaction forgets what MULTI and WATCH have begun.
func (n *session) endTransaction() {
	n.queue, n.watched, n.unsure = nil, nil, false
	n.held.Release()
}

func (n *session) discard([][]byte) words {
	if n.queue == nil {
		return "-ERR DISCARD without MULTI\r\n"
	}
	n.endTransaction()
	return ok
}

func (n *session) unwatch([][]byte) words {
	if n.watched, n.unsure = nil, false; n.queue == nil {
		n.endTransaction()
	}
	return ok
}

const aborted = words("-EXECABORT Transaction discarded")

// A transaction is what EXEC carries out.
type transaction struct {
	steps  []step
	writes bool
}

// A step is a command of a transaction, or the answer to one that has nothing to do with records.
type step struct {
	queued
	words
	dialect // HELLO may be among them
}

// prepareExec makes a transaction of the queue, or says why there is none.
func (n *session) prepareExec([][]byte) words {
	switch {
	case n.queue == nil:
		return "-ERR EXEC without MULTI\r\n"
	case n.queue.refused:
		n.endTransaction()
		return aborted + " because of previous errors.\r\n"
	}
	if n.unsure {
		n.endTransaction()
		return words(n.appendNone(nil))
	}
	t := &transaction{steps: make([]step, len(n.queue.commands))}
	commands := n.queue.commands
	n.now.watched = n.watched
	n.queue, n.watched = nil, nil
	for i, c := range commands {
		t.steps[i].queued, t.steps[i].dialect, t.writes = c, n.dialect, t.writes || c.writes
		if c.do != nil {
			continue
		}
		t.steps[i].words = n.runQueued(c)
	}
	n.now.room += n.held.Detach(math.MaxInt) // the call gives it back
	n.now.transaction = t
	return ""
}

// runQueued executes a queued command that needs no records, and charges its reply to the transaction.
func (n *session) runQueued(c queued) words {
	scratch := n.conn.Budget().Work.Lease()
	defer scratch.Release()
	if err := scratch.Grow(c.runCost(n.s, c.args)); err != nil {
		return memoryRefusal(err)
	}
	answer := c.run(n, c.args)
	if len(answer) > smallAnswer && n.hold(replyCopies*len(answer)) != "" {
		return tooMuch
	}
	return answer
}

// exec carries out EXEC: all commands at one moment. One that is refused has changed nothing, and the others go on.
func (c *call) exec() error {
	t, sub := c.transaction, *c // since c may be answered as failed meanwhile
	sub.out = appendHead(sub.out, '*', len(t.steps))
	for i := range t.steps {
		st := &t.steps[i]
		if sub.command, sub.args, sub.dialect = st.command, st.args, st.dialect; st.do == nil {
			sub.fits(len(st.words)) // The command has been executed, so it cannot be refused for the size of its reply.
			if c.taken = sub.taken; sub.starved {
				return budget.ErrBusy
			}
			sub.out = append(sub.out, st.words...)
			continue
		}
		from := len(sub.out)
		err := sub.carryOut()
		c.taken = sub.taken
		if err != nil {
			return err
		}
		sub.note(ending{command: st.command, outcome: sub.outcome}, sub.out[from:])
	}
	c.out, c.db, c.changed, c.then, c.endings = sub.out, sub.db, sub.changed, sub.then, sub.endings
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
		r, err := c.look(key)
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
	c.then = func() {
		c.n.unsure = false
		if c.n.watched == nil {
			c.n.watched = make(map[store.Name]uint64)
		}
		for n, v := range versions {
			if _, twice := c.n.watched[n]; !twice {
				c.n.watched[n] = v
			}
		}
	}
	return nil
}

// prepareWatch refuses WATCH where it can't be. Until it is answered nobody knows whether the records have changed.
func (n *session) prepareWatch(args [][]byte) words {
	if n.queue != nil {
		return "-ERR WATCH inside MULTI is not allowed\r\n"
	}
	size := 0
	for _, key := range args[1:] {
		if refused := checkKey(key); refused != "" {
			return refused
		}
		size += len(key) + queuedCost
	}
	if refused := n.hold(size); refused != "" {
		return refused
	}
	n.unsure = true
	return ""
}
