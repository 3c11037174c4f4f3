package delaynet

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestRelay checks that a relay delays both directions, keeps the bytes in order, and delivers the last bytes of a
// closed connection. It checks only a lower bound of the time, which a slow machine cannot break.
func TestRelay(t *testing.T) {
	realclock.Check(t)
	n := New(100 * time.Millisecond)
	defer n.Close()
	listen, public, err := n.Addresses(1)
	testutil.OK(t, err)
	listener, err := net.Listen("tcp", listen[0])
	testutil.OK(t, err)
	defer listener.Close()
	client, err := net.Dial("tcp", public[0])
	testutil.OK(t, err)
	defer client.Close()
	server, err := listener.Accept()
	testutil.OK(t, err)

	sent := make([]byte, 5*relayChunkSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	began := time.Now()
	_, err = client.Write(sent)
	testutil.OK(t, err)
	_, err = io.CopyN(server, server, int64(len(sent)))
	testutil.OK(t, err)
	testutil.OK(t, server.Close())
	got, err := io.ReadAll(client)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the echo of %d bytes differs: %d bytes, error %v", len(sent), len(got), err)
	}
	if took := time.Since(began); took < n.delay {
		t.Errorf("the round trip took %v, want at least %v", took, n.delay)
	}
}
