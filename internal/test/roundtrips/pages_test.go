package roundtrips

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

const unlock = `EVAL 'if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) end' 1 lock 1`

// pages lists the commands that one page of each framework sends. A read takes one round trip, and a write two.
var pages = []struct {
	name       string
	roundTrips float64
	commands   []string
}{
	{"Django", 1, []string{"GET s"}},
	{"Express", 3, []string{"GET s", "EXPIRE s 1440"}},
	{"Spring", 5, []string{"HGETALL h", "HSET h t 1", "PEXPIRE h 1440000"}},
	{"PHP", 8, []string{"SET lock 1 NX PX 30000", "GET s", "GET lock", "SETEX s 1440 v", unlock}},
	{"PHP in database 1", 8, []string{"SELECT 1", "SET lock 1 NX PX 30000", "GET s", "GET lock", "EXPIRE s 1440",
		unlock, "SELECT 0"}},
	{"WordPress", 9, slices.Repeat([]string{"GET s"}, 9)},
}

// connectRedis returns a function that sends Redis commands through the proxy, one after another.
func (s *site) connectRedis() (send func(commands ...string)) {
	front, err := resp.New(resp.Config{Store: s.proxy})
	testutil.OK(s.t, err)
	conn, err := testutil.NetworkOf(s.t).Dial(s.t.Context(), s.listen(front))
	testutil.OK(s.t, err)
	replies := bufio.NewReader(testutil.LimitReads(s.t, conn))
	return func(commands ...string) {
		for _, command := range commands {
			fmt.Fprint(conn, command, "\r\nPING\r\n")
			for line := ""; line != "+PONG\r\n"; {
				line, err = replies.ReadString('\n')
				if err != nil || strings.HasPrefix(line, "-") {
					s.t.Fatalf("%s: got %q, %v", command, line, err)
				}
			}
		}
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// TestPages checks the round trips of each page, back to back and after a pause in which the lease of the access rules
// expires. It takes the median, because a write occasionally waits for one of Raft's own requests.
func TestPages(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		send := startSite(t, options{}).connectRedis()
		send("SELECT 1", "SET s v", "SELECT 0", "SET s v", "HSET h a v")
		for _, page := range pages {
			for _, pause := range []time.Duration{0, access.Lease + 13*time.Millisecond} {
				var all []float64
				for range 9 {
					synctest.Sleep(pause)
					all = append(all, roundTrips(func() { send(page.commands...) }))
				}
				if median(all) != page.roundTrips {
					t.Errorf("%s after %v: got %.1f round trips, want %v", page.name, pause, all, page.roundTrips)
				}
			}
		}
	})
}
