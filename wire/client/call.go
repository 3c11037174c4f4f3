package client

import (
	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/internal/base/poison"
	"github.com/distcache/distcache/wire"
)

// A call is one request in flight. The goroutine that removes the call from Conn.pending must also deliver its result.
// Removal requires Conn.mu.
type call struct {
	op      wire.Op
	uid     uint32
	frames  []byte              // the encoded request; nil once the writer has taken over a large one
	list    *callList           // the list in the send queue that holds this request; nil if it is not queued
	unsent  bool                // whether a write failed before any byte of this request was sent
	fn      func([]byte, error) // callback for the response; nil if the caller waits on the channel done
	done    chan struct{}       // signals the waiting caller that the request has finished; has capacity 1
	payload []byte              // payload of the response
	err     error

	ilist.Links[call] // previous and next calls in the send queue
}

// A queue holds the requests (calls) that wait to be written to the connection, in sending order. It uses linked lists,
// so that canceling a queued request takes constant time even if thousands are canceled at once.
type queue struct {
	small, large callList
	smallFirst   bool // whether large requests are queued separately from small requests
	largeNext    bool // whether large requests, if any are waiting, are written next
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

// next returns the list of requests that should be written to the connection next. It alternates between the lists of
// small and large requests while both have entries.
func (q *queue) next() *callList {
	q.largeNext = q.large.First() != nil && (q.largeNext || q.small.First() == nil)
	if q.largeNext {
		q.largeNext = false
		return &q.large
	}
	q.largeNext = true
	return &q.small
}

// maxPooledBuffer is the largest request buffer, in bytes, that is kept for reuse when a call returns to the pool.
const maxPooledBuffer = 16 << 10

func (c *Conn) newCall(op wire.Op) *call {
	k, _ := c.calls.Get().(*call)
	if k == nil {
		k = &call{done: make(chan struct{}, 1)}
	}
	k.op = op
	return k
}

// recycle resets the finished request k and returns it to the pool for reuse. The channel k.done must be empty.
func (c *Conn) recycle(k *call) {
	poison.Bytes(k.frames)
	frames := k.frames[:0]
	if cap(frames) > maxPooledBuffer {
		frames = nil
	}
	*k = call{frames: frames, done: k.done}
	c.calls.Put(k)
}

// finish delivers the result of the request k, by calling the request's callback or by waking the goroutine that waits
// in Conn.Do. It does not retain payload. The caller must not use k afterwards.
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

// oneByte holds every possible byte value. Most responses are a single status byte, and slicing this array avoids an
// allocation for them.
var oneByte = func() (all [256]byte) {
	for i := range all {
		all[i] = byte(i)
	}
	return all
}()

// copyPayload returns a read-only copy of a response payload that stays valid after the read buffer is reused.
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
