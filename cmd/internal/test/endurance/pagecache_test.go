package endurance

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// Each process caches 16 MiB of collection pages. The load would take hours to fill that cache, which looks like a
// leak. So each process first reads the filler, a list that is larger than the cache.
const (
	fillerElementBytes = 1 << 10
	fillerElements     = 20 * mib / fillerElementBytes
	fillerBatch        = 128 // elements per command; few, so that no burst of memory can hide a later leak
)

func (c *cluster) storeFiller(t *testing.T) {
	conn := c.connect(t, 0)
	defer conn.Close()
	elements := slices.Repeat([]string{strings.Repeat("f", fillerElementBytes)}, fillerBatch)
	for range fillerElements / fillerBatch {
		_, err := conn.Do(append([]string{"RPUSH", "filler"}, elements...)...)
		testutil.OK(t, err)
	}
}

// fillPageCache reads the filler through one server, which is numbered as for dialRedis.
func (c *cluster) fillPageCache(t *testing.T, server int) {
	conn := c.connect(t, server)
	defer conn.Close()
	for from := 0; from < fillerElements; from += fillerBatch {
		reply := read(t, conn, "LRANGE", "filler", strconv.Itoa(from), strconv.Itoa(from+fillerBatch-1))
		if strings.Count(reply, "f") != fillerBatch*fillerElementBytes {
			t.Fatalf("the filler has lost elements from index %d on", from)
		}
	}
}

// connect connects to a server, and waits until the server can read.
func (c *cluster) connect(t *testing.T, server int) *workload.Conn {
	nc, err := c.dialRedis(server)
	testutil.OK(t, err)
	conn := workload.NewConn(nc, replyTimeout)
	read(t, conn, "EXISTS", "filler")
	return conn
}

// read returns the reply to a read command. It waits through an election, which may follow a restart.
func read(t *testing.T, conn *workload.Conn, command ...string) (reply string) {
	testutil.Until(t, func() (err error) {
		if reply, err = conn.Do(command...); err != nil && !strings.Contains(err.Error(), "UNAVAILABLE") {
			t.Fatalf("%s: %v", command[0], err)
		}
		return err
	})
	return reply
}
