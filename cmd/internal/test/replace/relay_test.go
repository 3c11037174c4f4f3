package replace

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/internal/test/testutil"
)

// startRelay forwards connections to target until the test ends, and returns its own address. A connection pauses
// until mayPass accepts the number of bytes that the connection has carried towards target.
func startRelay(t *testing.T, target string, mayPass func(bytes int64) bool) string {
	l := testutil.Listen(t, "tcp")
	var wg sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { forward(t.Context(), client, target, mayPass) })
		}
	})
	return l.Addr().String()
}

func forward(ctx context.Context, client net.Conn, target string, mayPass func(bytes int64) bool) {
	const stepBytes = 64 << 10
	var responses sync.WaitGroup
	defer responses.Wait()
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	responses.Go(func() {
		_, _ = io.Copy(client, server)
		client.Close()
	})
	for passed := int64(0); err == nil; passed += stepBytes {
		for !mayPass(passed) {
			if !wait.Poll(ctx, nil) {
				return
			}
		}
		_, err = io.CopyN(server, client, stepBytes)
	}
}
