package serve

import (
	"sync"

	"github.com/distcache/distcache/internal/base/poison"
)

// These are the size classes of pooled buffers, in bytes. Buffers start small and grow as needed. Requests and
// responses use separate pools. Most requests hold only a key, and thousands of them may be queued.
//
// Request buffers above maxPooledRequest are not pooled. Otherwise hundreds of small queued requests could each occupy
// a large buffer, whose unused bytes Limits.MaxHeld does not count.
//
// Response buffers of largeResponse bytes or more have their own pool. They are reused only for responses that fill at
// least half of the buffer.
const (
	newRequestBytes  = 1 << 7
	newResponseBytes = 1 << 10
	maxPooledRequest = 1 << 11
	largeResponse    = 1 << 18
)

var (
	requestBuffers  = sync.Pool{New: func() any { return newBuffer(newRequestBytes) }}
	responseBuffers = sync.Pool{New: func() any { return newBuffer(newResponseBytes) }}
	largeBuffers    sync.Pool
)

func newBuffer(size int) *[]byte {
	b := make([]byte, 0, size)
	return &b
}

func getBuffer() *[]byte { return requestBuffers.Get().(*[]byte) }

func putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledRequest {
		put(&requestBuffers, b)
	}
}

// getResponseBuffer returns an empty buffer for a response of about size bytes. Further responses may be appended to
// it.
func getResponseBuffer(size int) *[]byte {
	if size < largeResponse {
		return responseBuffers.Get().(*[]byte)
	}
	if b, _ := largeBuffers.Get().(*[]byte); b != nil && cap(*b) <= 2*size {
		return b
	}
	return newBuffer(size + size/32) // allow extra space for frame headers
}

func putResponseBuffer(b *[]byte) {
	if cap(*b) < largeResponse {
		put(&responseBuffers, b)
	} else {
		put(&largeBuffers, b)
	}
}

func put(pool *sync.Pool, b *[]byte) {
	poison.Bytes(*b)
	*b = (*b)[:0]
	pool.Put(b)
}
