package peernet

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A directLayer is a raft.StreamLayer that dials its own listener.
type directLayer struct {
	net.Listener
	network testutil.Network
}

func (l directLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return l.network.Dial(context.Background(), l.Addr().String())
}

// TestSlowResponseProvesNoLaterTime checks that InTermAt reports when a request was sent. The follower may have left
// the term while its response was in flight.
func TestSlowResponseProvesNoLaterTime(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const follower, term = "n2/00000002", 3
		layer := directLayer{testutil.Listen(t, "tcp"), testutil.NetworkOf(t)}
		network := raft.NewNetworkTransport(layer, 1, testutil.Timeout, io.Discard)
		defer network.Close()
		leader := &Transport{NetworkTransport: network}
		req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1}
		check := func(how string, send func() error) {
			go func() {
				rpc := <-network.Consumer()
				time.Sleep(time.Second)
				rpc.Respond(&raft.AppendEntriesResponse{Term: term, LastLog: 1, Success: true}, nil)
			}()
			sent := time.Now()
			testutil.OK(t, send())
			if late := leader.InTermAt(follower, term).Sub(sent); late != 0 {
				t.Errorf("%s: the follower counts as in the term until %v after the request", how, late)
			}
		}
		check("single request", func() error {
			return leader.AppendEntries(follower, "n2", req, new(raft.AppendEntriesResponse))
		})

		pipeline, err := leader.AppendEntriesPipeline(follower, "n2")
		testutil.OK(t, err)
		defer pipeline.Close()
		check("pipeline", func() error {
			if _, err := pipeline.AppendEntries(req, new(raft.AppendEntriesResponse)); err != nil {
				return err
			}
			return (<-pipeline.Consumer()).Error()
		})
	})
}
