package loadtest

import (
	"bytes"
	"errors"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A stream is a sequence of benchmark requests, of which one is in flight at a time. It chooses the operations, encodes
// the requests and checks the responses.
type stream struct {
	b       *Bench
	rec     *recorder
	rng     uint64
	next    uint64 // next is the number of the next session to add.
	added   fifo   // added holds the sessions that this stream has added and not yet removed.
	op      wire.Op
	session uint64        // session is the number of the current request's session or record.
	sent    time.Duration // sent is when the current request was sent, relative to the start of the run.
	req     store.Request
	id      [wire.MaxID]byte
	payload []byte
}

func newStream(b *Bench, n int) *stream {
	number := uint64(b.streams)
	b.streams++
	return &stream{b: b, rec: b.recorders[n%len(b.recorders)],
		rng: loadgen.SplitMix64(b.corpus.Seed ^ number), next: (number + 1) << 40}
}

// pick chooses the operation and the session of the next request, and records the current time as its send time.
func (s *stream) pick() {
	s.rng = loadgen.SplitMix64(s.rng)
	s.op = s.b.Mix.pick(s.rng >> 8)
	if s.op == wire.OpRemove {
		var ok bool
		if s.session, ok = s.added.pop(); !ok {
			s.op = wire.OpAdd
		}
	}
	switch s.op {
	case wire.OpAdd:
		s.session = s.next
		s.next++
	case wire.OpRemove:
	default:
		s.session = loadgen.SplitMix64(s.rng) % uint64(s.b.Sessions)
	}
	s.sent = s.b.elapsed()
}

// request returns the request that the latest call of s.pick chose. The result is valid until request is called again.
func (s *stream) request() *store.Request {
	c := s.b.corpus
	s.req = store.Request{Op: store.Op(codec.OpIndex(s.op)), ID: c.ID(s.id[:0], s.session), Data: c.Data(s.session),
		// Use a timeout of at least 1 ms, because a zero timeout means that the entry never expires.
		Timeout: max(s.b.Timeout, time.Millisecond)}
	return &s.req
}

// pickAndEncode chooses the next request and returns its operation and encoded payload.
func (s *stream) pickAndEncode() (wire.Op, []byte) {
	s.pick()
	_, s.payload, _ = remote.Encode(s.payload[:0], s.request()) // cannot fail: sizes and timeouts were validated
	return s.op, s.payload
}

// recordResponse decodes, checks and records the response to the current request. It reports whether the request
// succeeded.
func (s *stream) recordResponse(answer []byte, err error) bool {
	if err == nil {
		var r store.Result
		if r, err = remote.Decode(s.op, answer); err == nil {
			err = s.check(&r)
		}
	}
	return s.recordResult(s.b.elapsed(), err)
}

// recordResult adds the outcome of the current request to the benchmark statistics, and reports whether the request
// succeeded. "Not found" counts as a success. The first argument is the request's completion time since the start of
// the benchmark.
func (s *stream) recordResult(at time.Duration, err error) bool {
	missed := err == wire.NotOK && s.op != wire.OpAdd
	if err != nil && !missed {
		s.rec.bad(s.op, loadgen.ErrorKind(err))
		return false
	}
	if s.op == wire.OpAdd && s.b.Mix[wire.OpRemove] > 0 {
		s.added.push(s.session)
	}
	s.rec.good(s.op, at-s.sent, missed)
	s.b.gap.RecordSuccess(at)
	return true
}

var errWrongData = errors.New("wrong data")

// check returns errWrongData if r is a successful read with unexpected data, and r.Err otherwise.
func (s *stream) check(r *store.Result) error {
	reads := s.op == wire.OpGet || s.op == codec.OpLoad
	if reads && r.Err == nil && !bytes.Equal(r.Data, s.b.corpus.Data(s.session)) {
		return errWrongData
	}
	return r.Err
}

// A fifo is a queue of session numbers. When it holds maxFifo numbers, push drops the oldest.
type fifo []uint64

const maxFifo = 1024

func (f *fifo) push(n uint64) {
	*f = append((*f)[max(0, len(*f)+1-maxFifo):], n)
}

func (f *fifo) pop() (n uint64, ok bool) {
	if len(*f) == 0 {
		return 0, false
	}
	n, *f = (*f)[0], (*f)[1:]
	return n, true
}
