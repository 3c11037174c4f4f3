package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/distcache/distcache/wire"
)

// ErrNotFound is returned by Get, Have, Remove, Load and Erase if the session or record does not exist or has expired.
//
// It is another name for [wire.NotOK]. The protocol uses the same status for a refused write, such as an Add on a full
// disk, so do not interpret it as "not found" after other calls.
var ErrNotFound error = wire.NotOK

// These errors describe requests that received no response. Test for them with errors.Is: one error may match several
// of them, and also wraps its cause. Responses from the server are returned as [wire.Status] values instead.
var (
	// ErrLost means that the connection was lost after all or part of the request was written, but before the response
	// arrived. The server may or may not have executed the request.
	ErrLost = errors.New("connection lost while the request was in flight")
	// ErrNotSent means that no byte of the request was written, so it is safe to retry, on any server.
	ErrNotSent = errors.New("request not sent")
	// ErrTimeout means that the deadline passed before the response arrived. The error also matches
	// context.DeadlineExceeded. Unless it also matches ErrNotSent, the server may still execute the request.
	ErrTimeout = errors.New("timed out waiting for the response")
	// ErrClosed means that the Client or Conn was closed locally. The error also matches ErrLost or ErrNotSent.
	ErrClosed = errors.New("closed")
	// ErrBusy is returned by Conn.Start when the maximum number of requests is in flight. The error also matches
	// ErrNotSent.
	ErrBusy = errors.New("too many requests in flight")
	// ErrRequest means that the request is invalid on this connection: the operation is unsupported or the payload is
	// too long. The error also matches ErrNotSent.
	ErrRequest = errors.New("request violates the protocol")
)

// These errors are preallocated, because thousands of requests often time out or are canceled at once.
var (
	errTimeout         = fmt.Errorf("%w: %w", ErrTimeout, context.DeadlineExceeded)
	errTimeoutNotSent  = fmt.Errorf("%w: %w: %w", ErrTimeout, ErrNotSent, context.DeadlineExceeded)
	errCanceled        = fmt.Errorf("canceled while waiting for the response: %w", context.Canceled)
	errCanceledNotSent = fmt.Errorf("%w: %w", ErrNotSent, context.Canceled)
	errBusy            = fmt.Errorf("%w: %w", ErrNotSent, ErrBusy)
)

// errPeerClosed wraps io.EOF with a more descriptive message.
var errPeerClosed error = peerClosed{}

type peerClosed struct{}

func (peerClosed) Error() string { return "connection closed by the peer" }

func (peerClosed) Unwrap() error { return io.EOF }

// contextError returns the error for a request whose context is done. The parameter sent is true if any part of the
// request may have been written to the connection.
func contextError(ctx context.Context, sent bool) error {
	switch deadline := errors.Is(ctx.Err(), context.DeadlineExceeded); {
	case deadline && sent:
		return errTimeout
	case deadline:
		return errTimeoutNotSent
	case sent:
		return errCanceled
	}
	return errCanceledNotSent
}
