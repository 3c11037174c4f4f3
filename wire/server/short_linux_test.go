package server_test

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// TestShortConnections checks that when many concurrent clients open a connection per request, each receives the right
// response and no file descriptor leaks.
func TestShortConnections(t *testing.T) {
	testutil.LargeButRaced(t)
	i := start(t, "async", server.Config{})
	i.dial(t).want(wire.OK, wire.OpAdd, add("all", "of them", time.Minute))
	before := descriptors(t)
	var wg sync.WaitGroup
	for n := range 16 {
		wg.Go(func() {
			for k := range 20 {
				id := fmt.Sprint(n, " ", k)
				ask := func(op wire.Op, payload []byte, want string) {
					c := i.dial(t)
					defer c.Close()
					if got := c.roundTrip(op, payload); string(got) != want {
						t.Errorf("%v: got %d bytes, want %d", op, len(got), len(want))
					}
				}
				data := strings.Repeat(id, 1+k*250)
				ask(wire.OpAdd, add(id, data, time.Minute), "\x00")
				ask(wire.OpGet, []byte(id), data)
				ask(wire.OpRemove, []byte(id), "\x00")
				ask(wire.OpHave, []byte(id), "\x01")
			}
		})
	}
	wg.Wait()
	i.waitForStats(t, "no leaks", func(s server.Stats) bool { return s.Connections == 1 && s.InFlight == 0 })
	testutil.Eventually(t, "no descriptor is left open", func() bool { return descriptors(t) <= before })
	if s := i.Stats(); s.Accepted != 1+16*20*4 || s.Broken+s.Refused+s.Stalled != 0 || i.log.String() != "" {
		t.Errorf("%+v; log: %s", s, i.log)
	}
}

func descriptors(t *testing.T) int {
	all, err := os.ReadDir("/proc/self/fd")
	testutil.OK(t, err)
	return len(all)
}

// TestIdleKeepsNothing checks that an idle connection does not retain the buffer of an earlier burst of requests.
func TestIdleKeepsNothing(t *testing.T) {
	testutil.Large(t)
	i := start(t, "async", server.Config{})
	const requests = 800
	burst := bytes.Repeat(request(1, wire.OpHave, bytes.Repeat([]byte("x"), 64)), requests)
	heap := func() int {
		runtime.GC()
		runtime.GC() // a second collection empties the sync.Pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	all := make([]*client, 20)
	for n := range all {
		all[n] = i.dial(t)
	}
	before := heap()
	for _, c := range all {
		go c.Write(burst)
		for range requests {
			c.recv()
		}
	}
	if each := (heap() - before) / len(all); each > len(burst)/2 {
		t.Errorf("each idle connection retains %d bytes", each)
	}
}

// TestListenerClosed checks that Serve returns net.ErrClosed if other code closes its listener.
func TestListenerClosed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		l := testutil.Listen(t, "unix")
		s, err := server.New(server.Config{Store: asyncAdapter{newMemory(t)}})
		testutil.OK(t, err)
		defer s.Close()
		served := make(chan error)
		go func() { served <- s.Serve(l) }()
		testutil.Dial(t, "unix", l.Addr().String())
		testutil.Eventually(t, "the connection is accepted", func() bool { return s.Stats().Connections == 1 })
		l.Close()
		select {
		case err := <-served:
			if !errors.Is(err, net.ErrClosed) {
				t.Errorf("Serve: %v", err)
			}
		case <-time.After(testTimeout):
			t.Error("Serve did not return after its listener was closed")
		}
	})
}
