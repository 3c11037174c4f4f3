package main

import (
	"context"
	"io"
	"slices"
	"time"
)

// This file lets a signal end a command that is blocked on a terminal or a pipe. A system call on an inherited file
// cannot be canceled. So it runs in a goroutine with a buffer of its own, which is abandoned until dc_admin exits.

// lastWriteTimeout is how long a write may take after an interrupt. A command that has succeeded all the same can thus
// still print its result.
const lastWriteTimeout = 500 * time.Millisecond

type ioResult struct {
	n   int
	err error
}

// startIO calls transfer with b in a new goroutine, and returns the channel that receives the result.
func startIO(transfer func([]byte) (int, error), b []byte) <-chan ioResult {
	done := make(chan ioResult, 1)
	go func() {
		n, err := transfer(b)
		done <- ioResult{n, err}
	}()
	return done
}

// A contextReader is a reader whose reads fail once ctx is done, even if they are blocked.
type contextReader struct {
	ctx context.Context
	r   io.Reader
	buf []byte
}

func (r *contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	r.buf = slices.Grow(r.buf[:0], len(b))
	select {
	case result := <-startIO(r.r.Read, r.buf[:len(b)]):
		return copy(b, r.buf[:result.n]), result.err
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}

// A contextWriter is a writer that fails if a write stays blocked after ctx is done. It is not safe for concurrent use.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
	buf []byte
	err error // err is set once a write has been abandoned.
}

func (w *contextWriter) Write(b []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	w.buf = append(w.buf[:0], b...)
	done := startIO(w.w.Write, w.buf)
	select {
	case result := <-done:
		return result.n, result.err
	case <-w.ctx.Done():
	}
	select {
	case result := <-done:
		return result.n, result.err
	case <-time.After(lastWriteTimeout):
		w.err = w.ctx.Err()
		return 0, w.err
	}
}
