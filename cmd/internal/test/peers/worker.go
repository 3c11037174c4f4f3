package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire/store"
)

// stampLen is the number of random bytes that a rewrite appends to a session's original data. The stamp makes every
// rewrite a real change, so that no server can skip it, while reads can still check the original data.
const stampLen = 8

// A worker implements store.Store for one load-generating goroutine. It either sticks to one client or uses all
// clients round-robin.
type worker struct {
	clients []client
	at      int // index of the next client to use, modulo len(clients)
	step    int // added to at after each request; 0 to always use the same client
	index   int // the worker's number, from 0
	work    workload
	load    *loadtest.Bench // the source of the preloaded sessions; nil during preloading
	value   []byte          // the buffer for the data of a rewrite
}

// workersOf returns a function that creates the benchmark's workers and assigns a client connection to each. If there
// are fewer workers than nodes, each worker rotates through the clients, so that every node gets requests.
func workersOf(clients []client, w workload, load *loadtest.Bench) func(int) (store.Store, error) {
	step := 0
	if w.workers < nodes {
		step = w.workers
	}
	return func(i int) (store.Store, error) {
		return &worker{clients: clients, at: i, step: step, index: i, work: w, load: load}, nil
	}
}

// next returns the client to use for the next request.
func (c *worker) next() client {
	now := c.clients[c.at%len(c.clients)]
	c.at += c.step
	return now
}

// Add implements store.Store. In a workload that rewrites sessions, Add ignores the new session in its arguments and
// rewrites a preloaded session instead.
func (c *worker) Add(ctx context.Context, id, data []byte, _ time.Duration) error {
	if c.load != nil && c.work.op != opAdd {
		id, data = c.pickRewrite()
	}
	switch {
	case c.work.dataset().hashes:
		return c.next().(*plain).setHash(id, data)
	case c.work.op == opPage && c.load != nil:
		old, err := c.next().(*plain).page(id, data)
		if err == nil && !bytes.Equal(c.unstamped(old), c.unstamped(data)) {
			err = errWrongData
		}
		return err
	}
	return c.next().add(ctx, id, data)
}

// pickRewrite returns the ID of a random preloaded session, and new data for it. The workers divide the sessions among
// themselves, because each visitor of a web site has its own session. The data are valid until the next call.
func (c *worker) pickRewrite() (id, data []byte) {
	id, data = c.load.Session(c.index + c.work.workers*rand.N(c.load.Sessions/c.work.workers))
	c.value = binary.BigEndian.AppendUint64(append(c.value[:0], data...), rand.Uint64())
	return id, c.value
}

// Get implements store.Store.
func (c *worker) Get(ctx context.Context, id []byte) (data []byte, err error) {
	if c.work.dataset().hashes {
		data, err = c.next().(*plain).getHash(id)
	} else {
		data, err = c.next().get(ctx, id)
	}
	return c.unstamped(data), err
}

// unstamped returns data without the stamp of a rewrite, if it has one.
func (c *worker) unstamped(data []byte) []byte {
	if c.load != nil && len(data) == c.load.DataMax+stampLen {
		return data[:c.load.DataMax]
	}
	return data
}

// Remove implements store.Store. It always fails, because the benchmark does not measure removals.
func (c *worker) Remove(context.Context, []byte) error { return errors.ErrUnsupported }

// Have implements store.Store. It always fails, because the benchmark does not measure existence checks.
func (c *worker) Have(context.Context, []byte) error { return errors.ErrUnsupported }
