package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	failoverTimeout = 200 * time.Millisecond // failoverTimeout is the timeout of each request.
	failoverPause   = time.Millisecond       // failoverPause is the interval between the requests of one client.
)

// knownID and knownData are the session that the reading clients fetch.
var knownID, knownData = []byte("known"), []byte("to all")

// A probeLoad runs two clients per node to detect when the nodes respond again after a failover. One client writes and
// the other reads. Each client sends one request at a time.
type probeLoad struct {
	clients int
	replies chan reply
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// A reply records the times at which one client sent a request and received the response. Its error is set if the
// response contained wrong data.
type reply struct {
	client         int
	sent, received time.Time
	err            error
}

// startProbes starts one writing and one reading client for each of nodes. The writers are numbered 0 to len(nodes)-1,
// and the readers are numbered from len(nodes).
func (f *failoverCluster) startProbes(ctx context.Context, nodes []int) (*probeLoad, error) {
	ctx, cancel := context.WithCancel(ctx)
	q := &probeLoad{clients: 2 * len(nodes), replies: make(chan reply, 1<<12), cancel: cancel}
	for i := range q.clients {
		c, err := f.connect(nodes[i%len(nodes)])
		if err != nil {
			q.stop()
			return nil, err
		}
		request := func(ctx context.Context) error { return readKnown(ctx, c) }
		if i < len(nodes) {
			f.added++
			prefix := fmt.Sprintf("caller %d, session ", f.added)
			n := 0
			request = func(ctx context.Context) error {
				n++
				return c.add(ctx, fmt.Appendf(nil, "%s%d", prefix, n), knownData)
			}
		}
		q.wg.Go(func() {
			defer c.Close()
			q.runClient(ctx, i, request)
		})
	}
	return q, nil
}

// A wrongDataError reports that a GET returned the wrong data. Unlike a timeout, this is never acceptable during a
// failover.
type wrongDataError struct{ data []byte }

func (w wrongDataError) Error() string { return fmt.Sprintf("GET returned wrong data: %q", w.data) }

func readKnown(ctx context.Context, c client) error {
	data, err := c.get(ctx, knownID)
	if err == nil && !bytes.Equal(data, knownData) {
		return wrongDataError{data}
	}
	return err
}

// runClient calls the function request repeatedly until ctx is done. It reports each successful call on the channel
// q.replies. It also reports calls that returned wrong data, but ignores other errors.
func (q *probeLoad) runClient(ctx context.Context, caller int, request func(context.Context) error) {
	pause := time.NewTicker(failoverPause)
	defer pause.Stop()
	for {
		r := reply{client: caller, sent: time.Now()}
		limited, cancel := context.WithTimeout(ctx, failoverTimeout)
		err := request(limited)
		cancel()
		r.received = time.Now()
		if errors.As(err, new(wrongDataError)) {
			r.err = err
		}
		if err == nil || r.err != nil {
			select {
			case q.replies <- r:
			case <-ctx.Done():
				return
			}
		}
		select {
		case <-pause.C:
		case <-ctx.Done():
			return
		}
	}
}

// waitFirstReplies waits until every client has received a response to a request that it sent at or after the given
// time. It returns, for each client, how long after that time the response arrived.
func (q *probeLoad) waitFirstReplies(ctx context.Context, since time.Time) ([]time.Duration, error) {
	took := make([]time.Duration, q.clients)
	for missing := q.clients; missing > 0; {
		select {
		case r := <-q.replies:
			if r.err != nil {
				return nil, r.err
			}
			if took[r.client] == 0 && !r.sent.Before(since) {
				took[r.client] = r.received.Sub(since)
				missing--
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("%d of %d clients got no response: %w", missing, q.clients, ctx.Err())
		}
	}
	return took, nil
}

func (q *probeLoad) stop() {
	q.cancel()
	q.wg.Wait()
}

// loggedBetween returns the lines of a text-format log whose timestamps lie between from and to, indented for display.
func loggedBetween(log string, from, to time.Time) string {
	var out strings.Builder
	for line := range strings.Lines(log) {
		stamp, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		at, err := time.Parse(time.RFC3339Nano, stamp)
		if err == nil && !at.Before(from.Truncate(time.Millisecond)) && !at.After(to) {
			out.WriteString("    " + line)
		}
	}
	return out.String()
}
