package serve

import "sync"

// Buffers grow as needed. Requests and answers have separate pools. Hundreds of requests may wait on a connection, and
// MaxHeld counts the bytes in them, so a request's buffer must not be much larger than its request: those that grew
// large are left to the garbage collector. The buffers of large answers are in a pool of their own, from which only
// answers that fill half of one take it.
const (
	smallBuffer      = 1 << 10
	maxPooledRequest = 1 << 11
	largeResponse    = 1 << 18
)

var (
	requestBuffers  = sync.Pool{New: newBuffer}
	responseBuffers = sync.Pool{New: newBuffer}
	largeBuffers    sync.Pool
)

func newBuffer() any {
	b := make([]byte, 0, smallBuffer)
	return &b
}

func getBuffer() *[]byte { return requestBuffers.Get().(*[]byte) }

func putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledRequest {
		put(&requestBuffers, b)
	}
}

// getResponseBuffer gives a buffer for an answer of about so many bytes, and others behind it.
func getResponseBuffer(size int) *[]byte {
	if size < largeResponse {
		return responseBuffers.Get().(*[]byte)
	}
	if b, _ := largeBuffers.Get().(*[]byte); b != nil && cap(*b) <= 2*size {
		return b
	}
	b := make([]byte, 0, size+size/32) // with the heads of frames
	return &b
}

func putResponseBuffer(b *[]byte) {
	if cap(*b) < largeResponse {
		put(&responseBuffers, b)
	} else {
		put(&largeBuffers, b)
	}
}

func put(pool *sync.Pool, b *[]byte) {
	*b = (*b)[:0]
	pool.Put(b)
}
