package server_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

func benchStores(b *testing.B, f func(b *testing.B, i *instance)) {
	for name, s := range storeVariants(b) {
		b.Run(name, func(b *testing.B) {
			for n := range 100 {
				err := s.Add(context.Background(), benchID(n), make([]byte, 200), time.Hour)
				if err != wire.MatchingSession { // an earlier run may have added the session
					testutil.OK(b, err)
				}
			}
			b.ReportAllocs()
			f(b, start(b, "unix", server.Config{Store: s}))
		})
	}
}

func benchID(n int) []byte { return fmt.Appendf(nil, "%032d", n) }

// exchange sends req and reads the response without decoding it, so that the benchmark measures mainly the server.
func exchange(nc net.Conn, req, buf []byte) error {
	if _, err := nc.Write(req); err != nil {
		return err
	}
	for want := framing.Size(200); want > 0; {
		n, err := nc.Read(buf[:want])
		if err != nil {
			return err
		}
		want -= n
	}
	return nil
}

// BenchmarkPersistent measures sequential requests on persistent connections.
func BenchmarkPersistent(b *testing.B) {
	benchStores(b, func(b *testing.B, i *instance) {
		b.RunParallel(func(pb *testing.PB) {
			nc, err := net.Dial("unix", i.addr.String())
			if err != nil {
				b.Error(err)
				return
			}
			defer nc.Close()
			req, buf := request(1, wire.OpGet, benchID(1)), make([]byte, 4096)
			for pb.Next() {
				if err := exchange(nc, req, buf); err != nil {
					b.Error(err)
					return
				}
			}
		})
	})
}

// BenchmarkShort measures requests that each use a new connection, as Apache httpd does.
func BenchmarkShort(b *testing.B) {
	benchStores(b, func(b *testing.B, i *instance) {
		b.SetParallelism(8)
		b.RunParallel(func(pb *testing.PB) {
			req, buf := request(1, wire.OpGet, benchID(1)), make([]byte, 4096)
			for pb.Next() {
				nc, err := net.Dial("unix", i.addr.String())
				if err != nil {
					b.Error(err)
					return
				}
				if err := exchange(nc, req, buf); err != nil {
					b.Error(err)
					return
				}
				nc.Close()
			}
		})
	})
}

// BenchmarkPipelined measures one connection with 512 requests in flight.
func BenchmarkPipelined(b *testing.B) {
	const depth = 512
	benchStores(b, func(b *testing.B, i *instance) {
		nc, err := net.Dial("unix", i.addr.String())
		testutil.OK(b, err)
		defer nc.Close()
		window := make(chan struct{}, depth)
		go func() {
			var burst []byte
			for n := 0; n < b.N; {
				burst = burst[:0]
				window <- struct{}{}
				for more := true; more && n < b.N; {
					burst = append(burst, request(uint32(n), wire.OpGet, benchID(n%100))...)
					n++
					select {
					case window <- struct{}{}:
					default:
						more = false
					}
				}
				if _, err := nc.Write(burst); err != nil {
					b.Error(err)
					return
				}
			}
		}()
		r := wire.NewReader(nc, wire.Responses)
		var m wire.Message
		for range b.N {
			testutil.OK(b, r.Read(&m))
			if len(m.Payload) != 200 {
				b.Fatalf("got a response of %d bytes, want 200", len(m.Payload))
			}
			<-window
		}
	})
}

// BenchmarkBesideIdle measures one active connection with and without 1000 idle connections. The results should be
// equal.
func BenchmarkBesideIdle(b *testing.B) {
	for _, idle := range []int{0, 1000} {
		b.Run(fmt.Sprint(idle), func(b *testing.B) {
			benchStores(b, func(b *testing.B, i *instance) {
				for range idle {
					i.dial(b).want(wire.OK, wire.OpHave, benchID(1))
				}
				c := i.dial(b)
				req, buf := request(1, wire.OpGet, benchID(1)), make([]byte, 4096)
				for b.Loop() {
					testutil.OK(b, exchange(c.Conn, req, buf))
				}
			})
		})
	}
}
