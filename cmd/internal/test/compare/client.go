package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire"
)

// pipelineLength is the largest number of operations that a client has in flight.
const pipelineLength = 40

// null is how workload.Conn writes a null reply.
const null = "nil"

// An operation is the Redis commands that an application sends together, such as HSET and EXPIRE for one login.
type operation [][]string

// A response holds the reply to the first command of an operation, and the first error of any of its commands.
type response struct {
	reply string
	err   error
}

// A client is one connection of a site. It connects when necessary, and is closed at the end of the run.
type client struct {
	site        *site
	address, db string
	conn        *workload.Conn
}

// connect returns a client of the database that scenario.database returns for db. Clients with consecutive numbers use
// different proxies, if there are several.
func (s *site) connect(db, number int) *client {
	return &client{site: s, address: s.addresses[number%len(s.addresses)], db: s.database(db)}
}

// isRefusal reports whether err says that there is no space for a write.
func isRefusal(err error) bool {
	return errors.Is(err, wire.NotOK) || isErrorReply(err) && strings.HasPrefix(err.Error(), "OOM")
}

func isErrorReply(err error) bool {
	_, ok := errors.AsType[workload.ErrorReply](err)
	return ok
}

// write sends operations and returns a response for each. It counts refused operations towards refusals, and other
// failures as errors.
func (c *client) write(refusals *outcome, operations ...operation) []response {
	c.site.add(refusals, 0)
	var responses []response
	for pipeline := range slices.Chunk(operations, pipelineLength) {
		c.site.check(c.site.disks.adjust())
		responses = append(responses, c.exchange(pipeline)...)
	}
	for _, r := range responses {
		c.site.countWrite(refusals, r.err)
	}
	return responses
}

// store writes the operation of each key, and returns the keys whose operations have succeeded.
func (c *client) store(refusals *outcome, keys []string, operationOf func(key string) operation) (stored []string) {
	var operations []operation
	for _, key := range keys {
		operations = append(operations, operationOf(key))
	}
	for i, r := range c.write(refusals, operations...) {
		if r.err == nil {
			stored = append(stored, keys[i])
		}
	}
	return stored
}

// read returns the words of the reply to command. It counts each failure as an error and tries again, so that a failed
// read is never mistaken for a lost key.
func (c *client) read(command ...string) (words []string) {
	c.site.check(until(c.site.ctx, func() error {
		r := c.exchange([]operation{{command}})[0]
		if r.err != nil {
			c.site.countError(r.err)
			return r.err
		}
		words = wordsOf(r.reply)
		return nil
	}))
	return words
}

// wordsOf returns the elements of an array reply, none of which may contain a space. Any other reply is one word.
func wordsOf(reply string) []string { return strings.Fields(strings.Trim(reply, "[]")) }

// readNumber is like read for a command that returns an integer.
func (c *client) readNumber(command ...string) int {
	n, err := strconv.Atoi(strings.Join(c.read(command...), " "))
	c.site.check(err)
	return n
}

func (c *client) countExisting(keys []string) (count int) {
	for part := range slices.Chunk(keys, pipelineLength) {
		count += c.readNumber(append([]string{"EXISTS"}, part...)...)
	}
	return count
}

// exchange sends operations as one pipeline, and returns a response for each.
func (c *client) exchange(operations []operation) []response {
	broken := c.dial()
	if broken == nil {
		broken = c.conn.Send(slices.Concat(operations...)...)
	}
	responses := make([]response, len(operations))
	for i, commands := range operations {
		if broken == nil {
			responses[i], broken = c.receive(len(commands))
		}
		if broken != nil {
			responses[i] = response{err: broken}
		}
	}
	if errors.Is(broken, os.ErrDeadlineExceeded) {
		c.site.abort(fmt.Errorf("no reply to %s within %v", operations[0][0][0], replyTimeout))
	}
	if broken != nil && c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
	return responses
}

// receive reads the replies to an operation of count commands. It returns an error if the connection has failed.
func (c *client) receive(count int) (response, error) {
	var r response
	for i := range count {
		reply, err := c.conn.Receive()
		if err != nil && !isErrorReply(err) {
			return r, err
		}
		if i == 0 {
			r.reply = reply
		}
		r.err = cmp.Or(r.err, err)
	}
	return r, nil
}

// dial connects to the client's database, unless the client is connected.
func (c *client) dial() error {
	if err := c.site.ctx.Err(); err != nil || c.conn != nil {
		return err
	}
	conn, err := workload.Dial(c.address, replyTimeout)
	if err != nil {
		return err
	}
	context.AfterFunc(c.site.ctx, func() { conn.Close() })
	c.conn = conn
	_, err = conn.Do("SELECT", c.db)
	return err
}

// numbered returns count keys that start with prefix.
func numbered(prefix string, count int) []string {
	keys := make([]string, count)
	for i := range keys {
		keys[i] = prefix + ":" + strconv.Itoa(i)
	}
	return keys
}
