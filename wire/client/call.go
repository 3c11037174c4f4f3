package client

import (
	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/wire"
)

// A call is one request under way. Whoever removes it from Conn.pending, under the lock, finishes it.
type call struct {
	op      wire.Op
	uid     uint32
	frames  []byte              // the request as it goes out
	list    *callList           // where it is in Conn.queue; nil: it is not
	unsent  bool                // of a failed write: nothing of it went out
	fn      func([]byte, error) // Start's; nil: Do's, which waits on done
	done    chan struct{}       // capacity 1
	payload []byte              // the answer
	err     error

	ilist.Links[call] // in queued
}

// A queue holds calls in the order in which they are to go out. All of them may give up at once.
type queue struct {
	small, large callList
	smallFirst   bool // large calls wait by themselves
	largeNext    bool // of the large ones, unless none wait
}

type callList struct{ ilist.List[call, *call] }

func (q *queue) add(k *call) {
	k.list = &q.small
	if q.smallFirst && len(k.frames) > fair.Large {
		k.list = &q.large
	}
	k.list.Push(k)
}

func (q *queue) remove(k *call) {
	k.list.Remove(k)
	k.list = nil
}

// next are the calls of which the next write is to be, in turns.
func (q *queue) next() *callList {
	q.largeNext = q.large.First() != nil && (q.largeNext || q.small.First() == nil)
	if q.largeNext {
		q.largeNext = false
		return &q.large
	}
	q.largeNext = true
	return &q.small
}

// maxPooledBuffer is the largest buffer that is kept for reuse.
const maxPooledBuffer = 16 << 10

func (c *Conn) newCall(op wire.Op) *call {
	k, _ := c.calls.Get().(*call)
	if k == nil {
		k = &call{done: make(chan struct{}, 1)}
	}
	k.op = op
	return k
}

// recycle makes the call ready for the next. Its done channel must be empty.
func (c *Conn) recycle(k *call) {
	frames := k.frames[:0]
	if cap(frames) > maxPooledBuffer {
		frames = nil
	}
	*k = call{frames: frames, done: k.done}
	c.calls.Put(k)
}

// finish hands the call its result; the call is not for the one who finished it to touch after that. The payload is
// only lent.
func (c *Conn) finish(k *call, payload []byte, err error) {
	if k.fn != nil {
		fn := k.fn
		c.recycle(k)
		fn(payload, err)
		return
	}
	if err == nil {
		k.payload = copyPayload(payload)
	}
	k.err = err
	k.done <- struct{}{}
}

// oneByte is every answer of one byte, which is most of them.
var oneByte = func() (all [256]byte) {
	for i := range all {
		all[i] = byte(i)
	}
	return all
}()

// keep copies an answer's payload out of the reader's buffer.
func copyPayload(payload []byte) []byte {
	switch len(payload) {
	case 0:
		return []byte{}
	case 1:
		b := payload[0]
		return oneByte[b : int(b)+1 : int(b)+1]
	}
	return append(make([]byte, 0, len(payload)), payload...)
}
