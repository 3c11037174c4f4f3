package rediscopy

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A slowLink carries 1,000 bytes per second in each direction.
type slowLink struct{ net.Conn }

func (l slowLink) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Millisecond)
	return l.Conn.Write(b)
}

func (l slowLink) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b[:min(len(b), 1000)])
	time.Sleep(time.Duration(n) * time.Millisecond)
	return n, err
}

func overSlowLink(c *Conn) *Conn { return NewConn(slowLink{c.nc}, c.name, time.Minute) }

func TestSlowLinkKeepsTTLs(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := startDistcache(t)
		target := startDistcache(t)
		mustDo(t, source, command{"SET", "page", strings.Repeat("x", 20_000), "EX", "5000"})
		execute(t, source, "SET permanent x")
		for seconds := 10; seconds < 100; seconds += 20 { // One key expires in each phase.
			execute(t, source, fmt.Sprintf("SET lock%d x EX %[1]d", seconds))
		}
		job := Job{Source: overSlowLink(source), Target: overSlowLink(target)}
		expectProblems(t, job.Copy)
		expectProblems(t, job.Compare)
		expectReply(t, target, "SELECT 0; TTL permanent", "-1")
		want := pageTTL(t, source)
		if got := pageTTL(t, target); got < want-1 || got > want+1 {
			t.Errorf("the copy has a TTL of %d, want %d", got, want)
		}

		execute(t, target, fmt.Sprint("EXPIRE page ", want+15))
		expectProblems(t, job.Compare, errOtherTTL)
	})
}

func pageTTL(t *testing.T, c *Conn) int {
	seconds, err := strconv.Atoi(ask(t, c, "SELECT 0; TTL page"))
	testutil.OK(t, err)
	return seconds
}

func TestCompareExpiry(t *testing.T) {
	const noKey, noTTL = -2, -1
	const day = 24 * 60 * 60 * 1000
	const century = 36500 * day
	now := time.Now()
	withTTL := func(milliseconds int64) dump {
		return newDump("key", reply{text: fmt.Sprint(milliseconds), arrival: now}, reply{text: "payload"}, now)
	}
	for _, test := range []struct {
		original, copied int64
		want             error
	}{
		{0, noKey, nil},
		{4000, noKey, nil},
		{6000, noKey, errMissing},
		{noTTL, noKey, errMissing},
		{noKey, 4000, nil},
		{noKey, 6000, errOnlyInTarget},
		{day, day + 4000, nil},
		{day, day + 6000, errOtherTTL},
		{day, day - 6000, errOtherTTL},
		{3 * century, century - day, nil},
		{3 * century, century / 2, errOtherTTL},
		{3 * century, noTTL, errOtherTTL},
		{3 * century, noKey, errMissing},
	} {
		if got := compareExpiry(withTTL(test.original), withTTL(test.copied)); got != test.want {
			t.Errorf("PTTL %d and %d: got %v, want %v", test.original, test.copied, got, test.want)
		}
	}
}
