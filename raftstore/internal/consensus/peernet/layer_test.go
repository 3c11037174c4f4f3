package peernet

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCloseWithoutRaft checks that the peer port can be closed when Raft never started, even while an incoming Raft
// connection is waiting for Accept.
func TestCloseWithoutRaft(t *testing.T) { testutil.Bubble(t, testCloseWithoutRaft) }

func testCloseWithoutRaft(t *testing.T) {
	m, err := open(testutil.NetworkOf(t), "127.0.0.1:0", discard, refuseAll)
	testutil.OK(t, err)
	l := layer(m, Peer{ID: "n1/00000001", Address: m.Addr().String()})
	g := connHeader{kind: kindRaft, from: Peer{ID: "n2/00000001", Address: "127.0.0.1:1"}, to: l.self.ID}
	c, _, err := dial(t.Context(), testutil.NetworkOf(t), plain{}, m.Addr().String(), g, 0)
	testutil.OK(t, err)
	defer c.Close()
	eventually(t, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.conns) > 0
	})
	done := make(chan error, 1)
	go func() { done <- m.Close() }()
	select {
	case err := <-done:
		testutil.OK(t, err)
	case <-time.After(testutil.Timeout):
		t.Fatal("timed out waiting for Close")
	}
}
