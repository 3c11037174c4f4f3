package loadtest

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// A stream is a sequence of requests, one after the other: it chooses operations, writes their payloads and checks the
// answers.
type stream struct {
	b       *Bench
	rec     *recorder
	rng     uint64
	next    uint64 // the number of the next new session
	added   fifo   // sessions that the stream has added and not removed
	op      wire.Op
	session uint64        // of the request, or the record
	sent    time.Duration // when the request was made, since the start
	req     store.Request
	id      [wire.MaxID]byte
	payload []byte
}

func newStream(b *Bench, n int) *stream {
	number := uint64(b.streams)
	b.streams++
	return &stream{b: b, rec: b.recorders[n%len(b.recorders)],
		rng: splitmix64(b.corpus.seed ^ number), next: (number + 1) << 40}
}

// pick chooses the next request, to be made now.
func (s *stream) pick() {
	s.rng = splitmix64(s.rng)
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
		s.session = splitmix64(s.rng) % uint64(s.b.Sessions)
	}
	s.sent = s.b.elapsed()
}

// request is the one that was picked, until the next.
func (s *stream) request() *store.Request {
	c := s.b.corpus
	s.req = store.Request{Op: store.Op(s.op.Index()), ID: c.id(s.id[:0], s.session), Data: c.data(s.session),
		Timeout: max(s.b.Timeout, time.Millisecond)} // none would be for ever
	return &s.req
}

// choose picks the next request, and encodes it.
func (s *stream) pickAndEncode() (wire.Op, []byte) {
	s.pick()
	_, s.payload, _ = client.Encode(s.payload[:0], s.request()) // sizes and timeouts are in range
	return s.op, s.payload
}

// judge records an answer, and tells whether it was good.
func (s *stream) recordResponse(answer []byte, err error) bool {
	if err == nil {
		var r store.Result
		if r, err = client.Decode(s.op, answer); err == nil {
			err = s.check(&r)
		}
	}
	return s.recordResult(s.b.elapsed(), err)
}

// take records the result of the request at a time since the start.
func (s *stream) recordResult(at time.Duration, err error) bool {
	missed := err == wire.NotOK && s.op != wire.OpAdd
	if err != nil && !missed {
		s.rec.bad(s.op, errorKind(err))
		return false
	}
	if s.op == wire.OpAdd && s.b.Mix[wire.OpRemove] > 0 {
		s.added.push(s.session)
	}
	s.rec.good(s.op, at-s.sent, missed)
	s.b.gap.recordSuccess(at)
	return true
}

var errWrongData = errors.New("wrong data")

// check returns the error of a result, or errWrongData.
func (s *stream) check(r *store.Result) error {
	reads := s.op == wire.OpGet || s.op == wire.OpLoad
	if reads && r.Err == nil && !bytes.Equal(r.Data, s.b.corpus.data(s.session)) {
		return errWrongData
	}
	return r.Err
}

// kind is the name under which an error is counted.
func errorKind(err error) string {
	var status wire.Status
	switch {
	case errors.As(err, &status):
		return status.Name()
	case errors.Is(err, wire.ErrCorrupt):
		return "corrupt answer"
	case errors.Is(err, client.ErrTimeout):
		return "no answer in time"
	case errors.Is(err, client.ErrLost):
		return "connection lost"
	case errors.Is(err, client.ErrNotSent):
		return "not sent"
	}
	return err.Error()
}

// A fifo holds the last numbers pushed, up to maxFifo.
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

// A backoff is the pause after the last failure.
type backoff time.Duration

const (
	minBackoff = backoff(5 * time.Millisecond)
	maxBackoff = backoff(100 * time.Millisecond)
)

// longer is the pause to make now: longer than the last.
func (d *backoff) next() time.Duration {
	*d = min(max(2**d, minBackoff), maxBackoff)
	return time.Duration(*d)
}

// sleep makes the next pause, which ends when ctx is done.
func (d *backoff) sleep(ctx context.Context) { pause(ctx, d.next()) }

// pause waits for d, or until ctx is done.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
