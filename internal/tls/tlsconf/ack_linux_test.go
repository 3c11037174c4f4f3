package tlsconf

import (
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestHandshakeOfANodeIsAcknowledged(t *testing.T) {
	testutil.Large(t)
	nodes := Nodes{Source: newSource(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	l := testutil.Listen(t, "tcp")
	client := testutil.Dial(t, "tcp", l.Addr().String())
	accepted, err := l.Accept()
	testutil.OK(t, err)
	defer accepted.Close()
	connected := make(chan error, 1)
	go func() {
		_, _, err := nodes.Client(ctx, client, "n1")
		connected <- err
	}()
	probe := testutil.NewAckProbe(t, accepted)
	_, _, err = nodes.Server(ctx, probe)
	testutil.OK(t, err)
	testutil.OK(t, <-connected)
	if !probe.Acknowledged() {
		t.Error("the server has not acknowledged the handshake")
	}
}
