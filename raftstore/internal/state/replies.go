package state

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// This file stores the replies to forwarded requests; see package forward. A reply is part of its request's result in
// the sender's client session (clientsession.go), and is discarded with that result.

// ReplyRefused is the status of a Change operation that had no effect, because one of its replies cannot be stored.
const ReplyRefused wire.Status = 194

// A client session accepts no further replies while it holds maxReplyBytes. Each reply counts replyOverhead in addition
// to its length.
const (
	maxReplyBytes = 256 << 10
	replyOverhead = 64
)

// applyWithReplies applies a Change operation and stores its replies, or does neither.
func (m *Machine) applyWithReplies(op *entry.Op, h entry.Header) entry.Result {
	for reply := range entry.Replies(op.Replies) {
		if reply.Origin == op.Origin { // The reply could discard the place of op's own result.
			return entry.Result{Status: ReplyRefused}
		}
		m.c.clientSessions.touch(reply.Identity)
	}
	// This needs a second pass, because one reply's request ID may discard the result of another's.
	for reply := range entry.Replies(op.Replies) {
		s := m.c.clientSessions.find(reply.Origin)
		if s == nil || s.replies.size >= maxReplyBytes {
			return entry.Result{Status: ReplyRefused}
		}
		if _, settled := s.cachedResult(reply.Counter); settled {
			return entry.Result{Status: ReplyRefused}
		}
	}
	result := m.applyChangeOrPieces(op, h)
	if result.Status == wire.OK && !mutant.ForgetReplies {
		for reply := range entry.Replies(op.Replies) {
			s := m.c.clientSessions.find(reply.Origin)
			s.record(reply.Counter, result)
			s.replies.put(reply.Counter, reply.Data)
		}
	}
	return result
}

// Reply returns the stored reply to the request id, or nil. It also reports whether the request's client session is
// open. The caller must not modify the reply.
func (m *Machine) Reply(id entry.Identity) (reply []byte, open bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.c.clientSessions.find(id.Origin)
	if s == nil {
		return nil, false
	}
	return s.replies.byCounter[id.Counter], true
}

// storedReplies holds the replies of one client session.
type storedReplies struct {
	byCounter map[uint64][]byte
	size      int
}

func (r *storedReplies) put(counter uint64, reply []byte) {
	r.drop(counter, counter+1)
	if r.byCounter == nil {
		r.byCounter = make(map[uint64][]byte)
	}
	r.byCounter[counter] = bytes.Clone(reply)
	r.size += replyOverhead + len(reply)
}

// drop discards the replies to the requests whose numbers are in the range [from, to).
func (r *storedReplies) drop(from, to uint64) {
	for counter := from; counter < to && r.size > 0; counter++ {
		if reply, ok := r.byCounter[counter]; ok {
			r.size -= replyOverhead + len(reply)
			delete(r.byCounter, counter)
		}
	}
}

// append appends the number of replies, and then the request number, length and data of each. Numbers take 8 bytes.
func (r *storedReplies) append(b []byte) []byte {
	b = appendIntegers(b, uint64(len(r.byCounter)))
	for _, counter := range slices.Sorted(maps.Keys(r.byCounter)) {
		reply := r.byCounter[counter]
		b = append(appendIntegers(b, counter, uint64(len(reply))), reply...)
	}
	return b
}

// parse decodes the result of append at the start of b, and returns the remaining bytes.
func (r *storedReplies) parse(b []byte) (rest []byte, ok bool) {
	if len(b) < 8 {
		return nil, false
	}
	n := binary.BigEndian.Uint64(b)
	for b = b[8:]; n > 0; n-- {
		if len(b) < 16 || binary.BigEndian.Uint64(b[8:]) > uint64(len(b)-16) {
			return nil, false
		}
		end := 16 + binary.BigEndian.Uint64(b[8:])
		r.put(binary.BigEndian.Uint64(b), b[16:end])
		b = b[end:]
	}
	return b, true
}
