package loadtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// A oneShot is a client that opens a new connection for each request, as web servers do when they talk to dc_client.
// After a failure, it sends the next request to the next address. It is not safe for concurrent use.
type oneShot struct {
	addresses []wire.Address
	at        int // at is the index of the current address, modulo len(addresses).
	reader    *wire.Reader
	payload   []byte
	out       []byte
	response  wire.Message
}

// newOneShot returns a Store that opens a new connection for each request. The integer argument is the index of the
// first address to try, modulo the number of addresses.
func newOneShot(addresses []wire.Address, at int) store.Store {
	s := &oneShot{addresses: addresses, at: at, reader: wire.NewReader(nil, wire.Responses.WithState())}
	return store.Func(s.execute)
}

// execute sends r and decodes the response. The data in the result is valid until the next request.
func (s *oneShot) execute(ctx context.Context, r *store.Request) (result store.Result) {
	op, payload, err := remote.Encode(s.payload[:0], r)
	if err == nil {
		s.payload = payload
		payload, err = s.do(ctx, op, payload)
	}
	if err == nil {
		result, err = remote.Decode(op, payload)
	}
	if err != nil {
		result.Err = err
	}
	return result
}

// do sends one request on a new connection and returns the payload of the response, which is valid until the next
// request.
func (s *oneShot) do(ctx context.Context, op wire.Op, payload []byte) (answer []byte, err error) {
	defer func() {
		if err != nil {
			s.at++
		}
	}()
	nc, err := s.addresses[s.at%len(s.addresses)].Dial(ctx)
	if err != nil {
		return nil, clientError(client.ErrNotSent, err)
	}
	defer nc.Close()
	nc = rawconn.Wrap(nc)
	if deadline, ok := ctx.Deadline(); ok {
		if err := nc.SetDeadline(deadline); err != nil {
			return nil, clientError(client.ErrNotSent, err)
		}
	}
	defer context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })()
	const uid = 1
	s.out = wire.AppendMessage(s.out[:0], &wire.Message{UID: uid, Op: op, Payload: payload})
	if n, err := nc.Write(s.out); err != nil {
		if n == 0 {
			return nil, clientError(client.ErrNotSent, err)
		}
		return nil, clientError(client.ErrLost, err)
	}
	s.reader.Reset(nc)
	if err := s.reader.Read(&s.response); err != nil {
		return nil, clientError(client.ErrLost, err)
	}
	if s.response.UID != uid || s.response.Op != op {
		return nil, fmt.Errorf("%w: %w: the response does not match the request", client.ErrLost, wire.ErrCorrupt)
	}
	return s.response.Payload, nil
}

// clientError wraps the connection error err as package client would. sentinel is the error to wrap it in:
// client.ErrNotSent or client.ErrLost. If err is a timeout, the result also matches client.ErrTimeout, which replaces
// client.ErrLost.
func clientError(sentinel, err error) error {
	var timeout interface{ Timeout() bool }
	switch {
	case errors.As(err, &timeout) && timeout.Timeout() && sentinel == client.ErrNotSent:
		return fmt.Errorf("%w: %w: %w", client.ErrTimeout, sentinel, err)
	case errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Errorf("%w: %w", client.ErrTimeout, err)
	case errors.Is(err, io.EOF):
		err = closedError{err}
	}
	return fmt.Errorf("%w: %w", sentinel, err)
}

// A closedError wraps the io.EOF returned when a server closes the connection instead of responding.
type closedError struct{ error }

func (closedError) Error() string   { return "closed by the server without a response" }
func (e closedError) Unwrap() error { return e.error }
