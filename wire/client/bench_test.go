package client

import (
	"bufio"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// BenchmarkDo measures the cost of a request to a loopback server that responds without doing any work.
func BenchmarkDo(b *testing.B) {
	for _, callers := range []int{1, 16, 256} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			testutil.OK(b, err)
			defer l.Close()
			go respondToAll(l)
			nc, err := net.Dial("tcp", l.Addr().String())
			testutil.OK(b, err)
			c := NewConn(nc, ConnConfig{})
			defer c.Close()
			id := make([]byte, 32)
			b.ReportAllocs()
			var wg sync.WaitGroup
			for g := range callers {
				wg.Go(func() {
					for range (b.N + callers - 1 - g) / callers {
						if _, err := c.Do(b.Context(), wire.OpHave, id); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
		})
	}
}

func respondToAll(l net.Listener) {
	nc, err := l.Accept()
	if err != nil {
		return
	}
	defer nc.Close()
	in := bufio.NewReaderSize(nc, readBuffer)
	r := wire.NewReader(in, wire.Requests)
	var m wire.Message
	var out []byte
	for r.Read(&m) == nil {
		m.Response, m.Payload = true, append(m.Payload[:0], 0)
		out = wire.AppendMessage(out, &m)
		if in.Buffered() == 0 {
			if _, err := nc.Write(out); err != nil {
				return
			}
			out = out[:0]
		}
	}
}
