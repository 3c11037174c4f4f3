package interop

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A tap relays TCP connections and records their bytes. Unlike a packet capture, it needs no privileges.
type tap struct {
	mu     sync.Mutex
	record []byte // record has the format of snoop/testdata/conversation.rec.
	conns  int
}

// listen relays connections to the address server until the test ends, and returns the address to connect to.
func (p *tap) listen(t *testing.T, server string) string {
	l := testutil.Listen(t, "tcp")
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.relay(t.Context(), client, server) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	return l.Addr().String()
}

// relay connects client to the given address, and copies bytes until either side closes or ctx ends.
func (p *tap) relay(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	conn := p.open()
	var copying sync.WaitGroup
	copying.Go(func() {
		p.copy(server, client, conn, ">")
		cancel()
	})
	copying.Go(func() {
		p.copy(client, server, conn, "<")
		cancel()
	})
	<-ctx.Done()
	client.Close()
	server.Close()
	copying.Wait()
}

// open records a new connection, and returns its number.
func (p *tap) open() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns++
	p.record = fmt.Appendf(p.record, "1 %d open\n", p.conns)
	return p.conns
}

// copy records the bytes from src, and then writes them to dst. It returns after the first error.
func (p *tap) copy(dst io.Writer, src io.Reader, conn int, direction string) {
	segment := make([]byte, 1448) // the payload of a TCP segment on Ethernet
	for {
		n, err := src.Read(segment)
		if err != nil {
			return
		}
		p.mu.Lock()
		p.record = fmt.Appendf(p.record, "1 %d %s %x\n", conn, direction, segment[:n])
		p.mu.Unlock()
		if _, err := dst.Write(segment[:n]); err != nil {
			return
		}
	}
}

// recorded returns the traffic so far.
func (p *tap) recorded() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return string(p.record)
}
