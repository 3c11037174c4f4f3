package memcache_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// A wideRemote accepts exact expiry times, which need a [store.Wide].
type wideRemote struct{ *fronttest.Remote }

func (wideRemote) CheckWide(context.Context) error { return nil }

// TestSlowWriteKeepsItsDeadline checks that an expiry that is given as a Unix time does not move if the store is slow.
func TestSlowWriteKeepsItsDeadline(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		s := fronttest.NewRemote(t)
		s.Before = func(bool) error {
			time.Sleep(300 * time.Millisecond)
			return nil
		}
		srv, err := memcache.New(memcache.Config{Store: wideRemote{s}, MaxValue: 1024})
		testutil.OK(t, err)
		c, deadline := fronttest.Host(t, fronttest.InDatabase(srv, db))(), time.Now().Add(time.Hour).Unix()
		for _, step := range []struct{ request, response string }{
			{"set k 0 %d 1\r\n1", "STORED"},
			{"replace k 0 %d 1\r\n1", "STORED"},
			{"touch k %d", "TOUCHED"},
			{"ms k 1 T%d\r\n1", "HD"},
			{"ma k T%d", "HD"},
			{"mg k T%d", "HD"},
			{"delete k noreply\r\nma k N%d", "HD"},
		} {
			deadline++
			c.Send(fmt.Sprintf(step.request+"\r\n", deadline))
			c.Want(step.response + "\r\n")
			records, err := s.Keyspace.Read(t.Context(), []store.Name{{DB: db, Key: "k"}}, store.Roots)
			if testutil.OK(t, err); records[0].ExpiresAt != 1000*deadline {
				t.Errorf("%q: the deadline has moved by %d ms", step.request, records[0].ExpiresAt-1000*deadline)
			}
		}
		c.Send(fmt.Sprintf("set k 0 %d 2000\r\n%2000d\r\nget k\r\n", deadline, 1))
		c.Want("SERVER_ERROR object too large for cache\r\nEND\r\n")
	})
}

// TestUnsignedNegativeExpiry checks each text and meta command that sets an expiry, with negative numbers as pylibmc
// prints them. memcached 1.6.18 gives the same results, except for the time in 2100.
func TestUnsignedNegativeExpiry(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, memcache.Config{})
		c := fronttest.Dial(t, addr)
		for _, request := range []string{
			"set k 0 %d 1\r\n1", "replace k 0 %d 1\r\n1", "delete k\r\nadd k 0 %d 1\r\n1", "touch k %d", "gat %d k",
			"gats %d k", "ms k 1 T%d\r\n1", "mg k T%d", "ma k T%d", "delete k\r\nmg k N%d", "delete k\r\nma k N%d",
		} {
			for expiry, want := range map[int64]string{1<<32 - 1: "EN", 1<<32 - 86400: "EN", 4102444800: "HD"} {
				c.Send(fmt.Sprintf("set k 0 100 1\r\n1\r\n"+request+"\r\nmg k\r\nmn\r\n", expiry))
				last := ""
				for line := c.Line(); line != "MN" && line != ""; line = c.Line() {
					last = line
				}
				if last != want {
					t.Errorf("%q with %d: mg returns %q, want %q", request, expiry, last, want)
				}
			}
		}
	})
}
