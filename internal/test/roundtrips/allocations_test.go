package roundtrips

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestAllocations limits the allocations per request of a proxy and its node together. For reads of many keys, they
// decide the CPU time. Each limit is about half again as high as the actual number.
func TestAllocations(t *testing.T) {
	if testutil.Raced() {
		t.Skip("the race detector changes the number of allocations")
	}
	testutil.SerialBubble(t, func(t *testing.T) {
		e := testsite.Start(t, 1).Proxied("")
		var keys, gets, values, items string
		for i := range 100 {
			key := fmt.Sprintf("k%03d", i)
			keys += " " + key
			gets += fronttest.Command("GET", key)
			values += "$4\r\n" + key + "\r\n"
			items += "VALUE " + key + " 0 4\r\n" + key + "\r\n"
		}
		redis, memcached := e.Dial(e.Redis), e.Dial(e.Memcached)
		var get, set [2]float64
		for db := range 2 {
			e.Connect(fmt.Sprint("SELECT ", db), "MSET"+doubled(keys))
			allocations(t, redis, fmt.Sprintf("SELECT %d\r\n", db), "+OK\r\n")
			get[db] = allocations(t, redis, "GET k000\r\n", "$4\r\nk000\r\n")
			set[db] = allocations(t, redis, "SET k000 k000 EX 60\r\n", "+OK\r\n")
		}
		for _, c := range []struct {
			name      string
			got, most float64
		}{
			{"MGET", allocations(t, redis, fronttest.Command(strings.Fields("MGET"+keys)...), "*100\r\n"+values), 60},
			{"pipelined GETs", allocations(t, redis, gets, values), 850},
			{"memcached's get", allocations(t, memcached, "get"+keys+"\r\n", items+"END\r\n"), 60},
			{"GET in database 1", get[1], get[0] + 5},
			{"SET in database 1", set[1], set[0] + 10},
		} {
			t.Logf("%s: %v", c.name, c.got)
			if c.got > c.most {
				t.Errorf("%s: got %v allocations, want at most %v", c.name, c.got, c.most)
			}
		}
	})
}

// doubled returns words with each word repeated.
func doubled(words string) (all string) {
	for word := range strings.FieldsSeq(words) {
		all += " " + word + " " + word
	}
	return all
}

// allocations returns how many allocations this process makes per request on c.
func allocations(t *testing.T, c net.Conn, request, want string) float64 {
	sent, got := []byte(request), make([]byte, len(want))
	return testing.AllocsPerRun(50, func() {
		_, err := c.Write(sent)
		testutil.OK(t, err)
		if _, err = io.ReadFull(c, got); err != nil || string(got) != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	})
}
