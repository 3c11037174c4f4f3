package limits

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	// siteConnections is how many pipelines the site has in flight.
	siteConnections = 8
	// A pipeline ends when it reaches either of these limits. Its bytes include the values that it reads or moves,
	// because a node that is asked to move more than 8 MiB at once sends the values through the Raft log instead.
	maxPipelineRequests = 1000
	maxPipelineBytes    = 1 << 20
)

// A request is a Redis command, and the response to its latest attempt.
type request struct {
	db         *database
	command    []string
	valueBytes int // valueBytes is the size of the stored value that the command reads or moves.
	// check, if not nil, examines a successful reply, which is then discarded. It may run in any goroutine.
	check func(reply string) error

	reply   string
	code    string // code is the error code of the response, or "" after a success.
	inDoubt bool   // inDoubt is true if any attempt had an unknown outcome.
}

// A siteClient sends requests to the Redis listeners of a cluster.
type siteClient struct {
	addresses []string
	// failures counts the responses by which the cluster has reported a timeout or an overload, by their error code.
	failures map[string]int
}

// write executes writes in no particular order, and records them in the model. No two may change the same key.
func (c *siteClient) write(ctx context.Context, writes ...[]write) error {
	all := slices.Concat(writes...)
	requests := make([]*request, len(all))
	for i, w := range all {
		requests[i] = &request{db: w.db, command: w.command, valueBytes: w.movedBytes}
	}
	if err := c.send(ctx, requests...); err != nil {
		return err
	}
	for i, w := range all {
		for key, e := range w.effects {
			if requests[i].inDoubt {
				key.doubt(e)
			}
			key.acknowledge(e)
		}
	}
	return nil
}

// readNumber returns the integer reply to a command.
func (c *siteClient) readNumber(ctx context.Context, db *database, command ...string) (int, error) {
	r := &request{db: db, command: command}
	if err := c.send(ctx, r); err != nil {
		return 0, err
	}
	return strconv.Atoi(r.reply)
}

// send executes requests in no particular order. Like an application, it repeats a request that has timed out or found
// the node overloaded, because both depend on the speed of the machine. Any other failure is an error.
func (c *siteClient) send(ctx context.Context, requests ...*request) error {
	return await(ctx, "the responses", func() (bool, error) {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(siteConnections)
		for i, pipeline := range splitIntoPipelines(requests) {
			group.Go(func() error { return exchange(ctx, c.addresses[i%len(c.addresses)], pipeline) })
		}
		if err := group.Wait(); err != nil {
			return false, err
		}
		var failed []*request
		for _, r := range requests {
			if r.code != "" {
				c.failures[r.code]++
				failed = append(failed, r)
			}
		}
		requests = failed
		return len(failed) == 0, nil
	})
}

func splitIntoPipelines(requests []*request) (pipelines [][]*request) {
	first, size := 0, 0
	for i, r := range requests {
		size += r.valueBytes
		for _, word := range r.command {
			size += len(word)
		}
		if size >= maxPipelineBytes || i+1-first == maxPipelineRequests || i+1 == len(requests) {
			pipelines = append(pipelines, requests[first:i+1])
			first, size = i+1, 0
		}
	}
	return pipelines
}

// exchange sends a pipeline on a new connection, and stores the responses in its requests.
func exchange(ctx context.Context, address string, pipeline []*request) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	conn, err := workload.Dial(address, testutil.Timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var commands [][]string
	selects := func(i int) bool { return i == 0 || pipeline[i].db != pipeline[i-1].db }
	for i, r := range pipeline {
		if selects(i) {
			commands = append(commands, []string{"SELECT", strconv.Itoa(r.db.number)})
		}
		commands = append(commands, r.command)
	}
	if err := conn.Send(commands...); err != nil {
		return err
	}
	for i, r := range pipeline {
		if selects(i) {
			if _, err := conn.Receive(); err != nil {
				return fmt.Errorf("SELECT: %w", err)
			}
		}
		if err := r.receive(conn); err != nil {
			return fmt.Errorf("%s in database %d at %s: %w", r.command[0], r.db.number, address, err)
		}
	}
	return nil
}

// receive reads the response to r.
func (r *request) receive(conn *workload.Conn) error {
	reply, err := conn.Receive()
	if refusal, ok := errors.AsType[workload.ErrorReply](err); ok {
		r.code, _, _ = strings.Cut(string(refusal), " ")
		switch r.code {
		case "INDOUBT":
			r.inDoubt = true
			return nil
		case "UNAVAILABLE", "LOADING", "OVERLOADED": // The command has had no effect.
			return nil
		}
	}
	if err != nil {
		return err
	}
	r.code = ""
	if r.check != nil {
		return r.check(reply)
	}
	r.reply = reply
	return nil
}

// await polls done until it returns true or an error, or until ctx ends. what describes the awaited event.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, context.Cause(ctx))
		}
	}
}
