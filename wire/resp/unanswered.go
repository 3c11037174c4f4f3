package resp

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/serve"
)

// This file keeps a client's own retry from repeating a write that is in doubt. go-redis and redis-rb have a read
// timeout of a few seconds. When it expires they close the connection, and send the command again on another one. The
// server recognizes the repetition by its arguments, and replies INDOUBT instead of executing it. That reply promises
// nothing, so it is also correct if the command comes from a different client.

// repeatWindow is for how long a write is remembered after its client has disconnected and the server has given it up.
// go-redis pauses for at most half a second before a retry.
const repeatWindow = 2 * time.Second

// unansweredWrites holds the writes whose outcome has been unknown for longer than one attempt. It has at most one
// entry per request in flight, and the entries of the last repeatWindow.
type unansweredWrites struct {
	seed  maphash.Seed
	count atomic.Int64 // the number of entries, so that a healthy server needs no lock

	mu     sync.Mutex
	byHash map[uint64][]*unansweredWrite
}

// An unansweredWrite is an entry of unansweredWrites.
type unansweredWrite struct {
	hash uint64
	conn *serve.Conn
}

func newUnansweredWrites() *unansweredWrites {
	return &unansweredWrites{seed: maphash.MakeSeed(), byHash: make(map[uint64][]*unansweredWrite)}
}

// hash returns a hash of c's database and arguments, including those of the commands in a transaction.
func (u *unansweredWrites) hash(c *call) uint64 {
	var h maphash.Hash
	h.SetSeed(u.seed)
	h.WriteByte(c.wait.db)
	write := func(args [][]byte) {
		for _, arg := range args {
			maphash.WriteComparable(&h, len(arg))
			h.Write(arg)
		}
	}
	if write(c.Args); c.transaction != nil {
		for i := range c.transaction.steps {
			write(c.transaction.steps[i].args)
		}
	}
	return h.Sum64()
}

// add remembers c, unless it is a read or is already in the table.
func (u *unansweredWrites) add(c *call) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if c.wait.unanswered == nil && c.mayWrite() {
		w := &unansweredWrite{u.hash(c), c.client.conn}
		c.wait.unanswered, u.byHash[w.hash] = w, append(u.byHash[w.hash], w)
		u.count.Add(1)
	}
}

// release forgets c, which has finished. If its client has disconnected, c is forgotten only after repeatWindow.
func (u *unansweredWrites) release(c *call) {
	if u.count.Load() == 0 {
		return
	}
	u.mu.Lock()
	w := c.wait.unanswered
	u.mu.Unlock()
	switch {
	case w == nil:
	case w.conn.Gone():
		time.AfterFunc(repeatWindow, func() { u.remove(w) })
	default:
		u.remove(w)
	}
}

func (u *unansweredWrites) remove(w *unansweredWrite) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.count.Add(-1)
	u.byHash[w.hash] = slices.DeleteFunc(u.byHash[w.hash], func(other *unansweredWrite) bool { return other == w })
	if len(u.byHash[w.hash]) == 0 {
		delete(u.byHash, w.hash)
	}
}

// repeats reports whether c equals an unanswered write whose client has disconnected.
func (u *unansweredWrites) repeats(c *call) bool {
	if u.count.Load() == 0 || !c.mayWrite() {
		return false
	}
	hash := u.hash(c)
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.ContainsFunc(u.byHash[hash], func(w *unansweredWrite) bool { return w.conn.Gone() })
}
