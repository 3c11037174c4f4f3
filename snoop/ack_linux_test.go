package snoop_test

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/snoop"
)

func TestHandshakeIsAcknowledged(t *testing.T) {
	testutil.Large(t)
	server := cache(t, "tcp")
	engine, err := snoop.New(snoop.Config{Output: io.Discard, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, server.Network(), server.String())
	}})
	testutil.OK(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	testutil.WantHandshakeAcknowledged(t, func(l net.Listener) {
		running.Go(func() { _ = engine.Run(t.Context(), l) }) // The test may close l first.
	})
}
