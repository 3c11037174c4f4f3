package client

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestCancelUnsent checks that requests queued behind a blocked write can be canceled in any order, and that the
// remaining requests are sent in their original order.
func TestCancelUnsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 3000
		c, p := newConnPair(t, ConnConfig{MaxInFlight: 1 + n, WriteTimeout: time.Hour})
		ignore := func([]byte, error) {}
		if _, err := c.Start(wire.OpGet, []byte("stuck in a write"), ignore); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		uids := make([]uint32, n)
		for i := range uids {
			var err error
			if uids[i], err = c.Start(wire.OpGet, fmt.Append(nil, "id", i), ignore); err != nil {
				t.Fatal(err)
			}
		}
		// Cancel the first request, the last request, and most of the requests in between.
		given := append(rand.Perm(n - 1)[:n-n/10], 0, n-1)
		slices.Sort(given)
		given = slices.Compact(given)
		rand.Shuffle(len(given), func(i, j int) { given[i], given[j] = given[j], given[i] })
		for _, i := range given {
			if canceled, sent := c.Cancel(uids[i]); !canceled || sent {
				t.Fatalf("request %d: canceled %v, sent %v", i, canceled, sent)
			}
			if canceled, _ := c.Cancel(uids[i]); canceled {
				t.Fatalf("request %d was canceled twice", i)
			}
		}
		if got := c.InFlight(); got != 1+n-len(given) {
			t.Errorf("got %d requests in flight, want %d", got, 1+n-len(given))
		}
		p.request()
		slices.Sort(given)
		for i := range n {
			if _, gone := slices.BinarySearch(given, i); gone {
				continue
			}
			if got, want := string(p.request().Payload), fmt.Sprint("id", i); got != want {
				t.Fatalf("sent %q, want %q", got, want)
			}
		}
		synctest.Wait()
		if c.queue.next().First() != nil {
			t.Error("the queue is not empty")
		}
	})
}

// BenchmarkCancelUnsent measures canceling all queued requests, newest first, on a connection whose peer never reads.
func BenchmarkCancelUnsent(b *testing.B) {
	for _, n := range []int{1 << 10, 1 << 16} {
		b.Run(fmt.Sprint("waiting=", n), func(b *testing.B) {
			nc, other := net.Pipe()
			c := NewConn(nc, ConnConfig{MaxInFlight: n + 1, WriteTimeout: time.Hour})
			defer c.Close()
			defer other.Close()
			id, ignore := make([]byte, 32), func([]byte, error) {}
			if _, err := c.Start(wire.OpGet, id, ignore); err != nil {
				b.Fatal(err)
			}
			uids := make([]uint32, 0, n)
			for done := 0; done < b.N; done += len(uids) {
				b.StopTimer()
				uids = uids[:0]
				for range min(n, b.N-done) {
					uid, err := c.Start(wire.OpGet, id, ignore)
					testutil.OK(b, err)
					uids = append(uids, uid)
				}
				b.StartTimer()
				for _, uid := range slices.Backward(uids) {
					c.Cancel(uid)
				}
			}
		})
	}
}
