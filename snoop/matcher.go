package snoop

import (
	"container/list"
	"time"

	"github.com/distcache/distcache/wire"
)

// maxOpen is how many requests without a response dc_snoop remembers per connection. Beyond this limit it forgets the
// oldest request, and cannot pair that request with its response. The limit is generous: by default, servers process at
// most 512 requests per connection at a time.
const maxOpen = 4096

// A pendingRequest is a request whose response has not been seen yet.
type pendingRequest struct {
	uid uint32
	op  wire.Op
	// write is the request's operation. For a ONCE request (a retryable write), it is the operation of the wrapped
	// write.
	write wire.Op
	id    sessionID
	shown bool // shown is true if the request passed the output filters, so its response is shown too.
	at    time.Time
	place *list.Element // place is this request's element in the list of all pending requests.
}

// A matcher pairs each response with its request. If several pending requests have the response's UID and operation,
// the matcher picks the oldest.
type matcher struct {
	// open holds the pending requests for each combination of UID and operation, oldest first.
	open map[uint64][]*pendingRequest
	all  list.List // all lists every *pendingRequest, oldest first.
}

func key(uid uint32, op wire.Op) uint64 { return uint64(op)<<32 | uint64(uid) }

func (m *matcher) request(a *pendingRequest) {
	if m.open == nil {
		m.open = make(map[uint64][]*pendingRequest)
	}
	if m.all.Len() >= maxOpen {
		oldest := m.all.Front().Value.(*pendingRequest)
		m.take(oldest.uid, oldest.op)
	}
	k := key(a.uid, a.op)
	m.open[k] = append(m.open[k], a)
	a.place = m.all.PushBack(a)
}

// take removes and returns the oldest pending request with the given uid and op, or nil if there is none.
func (m *matcher) take(uid uint32, op wire.Op) *pendingRequest {
	k := key(uid, op)
	same := m.open[k]
	switch len(same) {
	case 0:
		return nil
	case 1:
		delete(m.open, k)
	default:
		m.open[k] = same[1:]
	}
	a := same[0]
	m.all.Remove(a.place)
	return a
}

// waiting returns the number of requests whose response has not been seen yet.
func (m *matcher) waiting() int { return m.all.Len() }
