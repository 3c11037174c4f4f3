package peernet

import (
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestProgressRenewsTheDeadline checks that a request may take many timeouts while the peer receives it, and that it
// times out once the peer stops.
func TestProgressRenewsTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout, received = 10 * time.Second, 20
		here, there := net.Pipe()
		go func() {
			for range received {
				time.Sleep(timeout / 2)
				there.Read(make([]byte, 1))
			}
		}()
		c := newProgressConn(here)
		testutil.OK(t, c.SetDeadline(time.Now().Add(timeout)))
		if n, err := c.Write(make([]byte, received+1)); n != received || !isTimeout(err) {
			t.Errorf("Write = %d, %v; want %d and a timeout", n, err, received)
		}
		if _, err := c.Read(make([]byte, 1)); !isTimeout(err) {
			t.Errorf("Read: %v, want a timeout", err)
		}
	})
}

// TestResponseToASlowRequest checks that the time for sending a request does not count against its response.
func TestResponseToASlowRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout, size = 10 * time.Second, 20
		here, there := net.Pipe()
		defer here.Close()
		go func() {
			for range size {
				time.Sleep(timeout / 2)
				there.Read(make([]byte, 1))
			}
			there.Write([]byte{1})
		}()
		c := newProgressConn(here)
		testutil.OK(t, c.SetDeadline(time.Now().Add(timeout)))
		_, err := c.Write(make([]byte, size))
		testutil.OK(t, err)
		_, err = c.Read(make([]byte, 1))
		testutil.OK(t, err)
	})
}

// TestSlowRequestIsReceived checks that a receiver waits for a request that makes progress, but not for a trickle.
func TestSlowRequestIsReceived(t *testing.T) {
	b := encoded(t, rpcAppendEntries, &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte(scannedID)},
		Entries: []*raft.Log{{Data: make([]byte, 10*pieceSize)}}})
	for step, complete := range map[int]bool{pieceSize: true, 10: false} {
		synctest.Test(t, func(t *testing.T) {
			there, here := newScannedPipe(newLargeRPCSlots())
			go func() {
				defer here.Close()
				if n, err := io.CopyN(io.Discard, here, int64(len(b))); (err == nil) != complete {
					t.Errorf("in steps of %d bytes: received %d of %d: %v", step, n, len(b), err)
				}
			}()
			for piece := range slices.Chunk(b, step) {
				synctest.Sleep(rpcTimeout / 3)
				if _, err := there.Write(piece); err != nil {
					return
				}
			}
		})
	}
}
