package peernet

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLargeRequestWaitsForTheCollector checks that a node without memory collects garbage once per step of the decoder.
func TestLargeRequestWaitsForTheCollector(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for size, want := range map[int]int{smallRPC / 2: 0, smallRPC + 100_000: 4} {
			there, here := newScannedPipe(newLargeRPCSlots())
			b := encoded(t, rpcAppendEntries, &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ID: []byte(scannedID)}, Entries: []*raft.Log{{Data: make([]byte, size)}}})
			go there.Write(b)
			got := testutil.Collections(1, func() {
				_, err := io.CopyN(io.Discard, here, int64(len(b)))
				testutil.OK(t, err)
			})
			if got != want {
				t.Errorf("an entry of %d bytes took %d collections, want %d", size, got, want)
			}
			there.Close()
			here.Close()
		}
	})
}
