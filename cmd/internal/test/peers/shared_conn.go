package main

import (
	"bufio"
	"sync"
)

// A sharedConn multiplexes the Redis commands of concurrent callers over one connection, like node-redis. It sends a
// command without waiting for earlier replies, and the commands that queue up meanwhile go into one write.
type sharedConn struct {
	base *plain
	// queued holds the commands that are not yet sent, and sent holds those that await their replies, in order.
	queued, sent chan sharedCommand
	// diskWaiters holds a channel for each caller whose write needs the next WAITAOF.
	diskWaiters chan chan error
	// barrier is held for reading while a caller's command is in flight, and for writing to queue a WAITAOF.
	barrier sync.RWMutex
	running sync.WaitGroup
}

// A sharedCommand is a command in flight on a sharedConn.
type sharedCommand struct {
	encoded []byte
	read    func(*bufio.Reader) error // read consumes and checks the reply.
	done    chan error
}

// share lets up to the given number of concurrent callers use base. Nothing else may use base until stop has returned.
func share(base *plain, callers int) *sharedConn {
	c := &sharedConn{base: base, queued: make(chan sharedCommand, callers), sent: make(chan sharedCommand, callers),
		diskWaiters: make(chan chan error, callers)}
	c.running.Go(c.sendCommands)
	c.running.Go(c.readReplies)
	c.running.Go(c.serveDiskWaiters)
	return c
}

// stop ends the goroutines of c, and leaves the connection open. No calls may be in flight.
func (c *sharedConn) stop() {
	close(c.queued)
	close(c.diskWaiters)
	c.running.Wait()
}

// do sends a command, and returns the result of calling read for its reply.
func (c *sharedConn) do(encoded []byte, read func(*bufio.Reader) error) error {
	c.barrier.RLock()
	defer c.barrier.RUnlock()
	return <-c.queue(encoded, read)
}

// queue adds a command to the next write, and returns the channel that gets the result of calling read for its reply.
func (c *sharedConn) queue(encoded []byte, read func(*bufio.Reader) error) <-chan error {
	done := make(chan error, 1)
	c.queued <- sharedCommand{encoded, read, done}
	return done
}

// write is like do, for a command that changes data. If the protocol requires WAITAOF, write waits for that too.
func (c *sharedConn) write(encoded []byte, read func(*bufio.Reader) error) error {
	if !c.base.waitsForDisks {
		return c.do(encoded, read)
	}
	durable := make(chan error, 1)
	err := c.do(encoded, func(r *bufio.Reader) error {
		err := read(r)
		if err == nil {
			c.diskWaiters <- durable // This happens inside the barrier, so the write does not miss the next WAITAOF.
		}
		return err
	})
	if err != nil {
		return err
	}
	return <-durable
}

func (c *sharedConn) sendCommands() {
	defer close(c.sent)
	for first := range c.queued {
		c.base.out = c.base.out[:0]
		for _, command := range appendBuffered([]sharedCommand{first}, c.queued) {
			c.base.out = append(c.base.out, command.encoded...)
			c.sent <- command
		}
		if c.base.send() != nil {
			c.base.Close() // The callers then get an error from readReplies.
		}
	}
}

// readReplies passes each reply to its caller. After an error, the replies may be out of step, so all later commands
// fail too.
func (c *sharedConn) readReplies() {
	var err error
	for command := range c.sent {
		if err == nil {
			err = command.read(c.base.in)
		}
		command.done <- err
	}
}

// serveDiskWaiters lets all waiting callers share one WAITAOF, which covers every earlier write of the connection.
// WAITAOF blocks the connection, so a WAITAOF per write would be unfair to Valkey.
//
// WAITAOF is sent only when all earlier commands have their replies. Directly behind a write, it would provoke the
// stall that is described at waitAOF.
func (c *sharedConn) serveDiskWaiters() {
	for first := range c.diskWaiters {
		waiters := []chan error{first}
		err := repeatWaitAOF(func() (durable bool, err error) {
			c.barrier.Lock()
			waiters = appendBuffered(waiters, c.diskWaiters)
			done := c.queue([]byte(waitAOF), func(r *bufio.Reader) (err error) {
				durable, err = readWaitAOF(r)
				return err
			})
			c.barrier.Unlock()
			err = <-done
			return durable, err
		})
		for _, done := range waiters {
			done <- err
		}
	}
}

// appendBuffered appends the values that ch has buffered to values. The caller must be the only receiver.
func appendBuffered[T any](values []T, ch <-chan T) []T {
	for range len(ch) {
		values = append(values, <-ch)
	}
	return values
}
