package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// pipeline sends the given number of ADD and REMOVE pairs for one session ID on one connection, without waiting for
// responses. It returns the errors of the requests that failed.
func pipeline(t *testing.T, ctx context.Context, s *daemons.Server, pairs int) (failed []error) {
	t.Helper()
	nc, err := s.Listen.Dial(ctx)
	testutil.OK(t, err)
	c := client.NewConn(nc, client.ConnConfig{Rules: wire.Responses, MaxInFlight: 2 * pairs})
	defer c.Close()
	id := []byte("the only id")
	answers := make(chan error, 2*pairs)
	onResponse := func(payload []byte, err error) {
		if err == nil {
			err = wire.ParseStatus(payload)
		}
		answers <- err
	}
	for i := range 2 * pairs {
		op, payload := wire.OpRemove, id
		if i%2 == 0 {
			op, payload = wire.OpAdd, wire.AppendAdd(nil, id, fmt.Append(nil, "session ", i), time.Hour)
		}
		if _, err := c.Start(op, payload, onResponse); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 * pairs {
		if err := <-answers; err != nil {
			failed = append(failed, err)
		}
	}
	return failed
}

// TestDeepPipelineOnOneID checks that thousands of pipelined requests for one session ID are executed in order through
// any node, and that they are batched into few Raft log entries.
func TestDeepPipelineOnOneID(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startStableCluster(t, "-timeout", longTimeout)
	leader := waitLeader(t, ctx, servers...)
	for _, s := range servers {
		before, err := leader.Status(ctx)
		testutil.OK(t, err)
		began := time.Now()
		const pairs = 2000
		if failed := pipeline(t, ctx, s, pairs); len(failed) > 0 {
			t.Errorf("through %s, %d of %d are not answered OK, the first %v", s.Name, len(failed), 2*pairs, failed[0])
		}
		after, err := leader.Status(ctx)
		testutil.OK(t, err)
		entries := after.Applied - before.Applied
		t.Logf("%s (leader: %v): %d requests in %v, with %d log entries", s.Name, s == leader, 2*pairs,
			time.Since(began).Round(time.Millisecond), entries)
		if entries > pairs/4 {
			t.Errorf("%d log entries for %d requests", entries, 2*pairs)
		}
	}
}
