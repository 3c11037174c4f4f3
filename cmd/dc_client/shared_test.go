package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// An endpoint is a memcached or Redis listener of a node or of the proxy.
type endpoint struct {
	owner string // name of the node, or "proxy"
	redis bool
	path  string // path of the Unix socket
}

func (d endpoint) String() string {
	if d.redis {
		return "Redis at " + d.owner
	}
	return "memcached at " + d.owner
}

// A textClient is a minimal memcached or Redis client that reconnects when its connection is lost.
type textClient struct {
	ctx context.Context
	endpoint
	conn net.Conn
	in   *bufio.Reader
}

func (c *textClient) close() {
	if c.conn != nil {
		c.conn.Close()
	}
	c.conn = nil
}

// roundTrip waits until the server accepts a connection, and then sends request. It returns the first line of the
// reply, and the value that follows that line, if any. The result known is false if no reply was received.
func (c *textClient) roundTrip(request string) (answer, value string, known bool) {
	for !c.connected() {
		if c.ctx.Err() != nil {
			return "", "", false
		}
		<-time.After(10 * time.Millisecond)
	}
	answer, value, err := c.exchange(request)
	if err != nil {
		c.close()
	}
	known = err == nil && !strings.HasPrefix(answer, "SERVER_ERROR") &&
		!strings.Contains(answer, "no answer from the store")
	return answer, value, known
}

// connected reports whether c has a working connection, and dials first if necessary. A server that has just started
// closes connections until its store is open, so each new connection is tested with a harmless command.
func (c *textClient) connected() bool {
	if c.conn != nil {
		return true
	}
	var err error
	if c.conn, err = net.Dial("unix", c.path); err != nil {
		c.conn = nil
		return false
	}
	c.in = bufio.NewReader(c.conn)
	if _, _, err := c.exchange(map[bool]string{false: "version\r\n", true: "PING\r\n"}[c.redis]); err != nil {
		c.close()
	}
	return c.conn != nil
}

func (c *textClient) exchange(request string) (answer, value string, err error) {
	_ = c.conn.SetDeadline(time.Now().Add(testutil.Timeout)) // If this fails, so does the write.
	if _, err := io.WriteString(c.conn, request); err != nil {
		return "", "", err
	}
	answer, err = c.in.ReadString('\n')
	answer = strings.TrimSuffix(answer, "\r\n")
	if strings.HasPrefix(answer, "VA ") || strings.HasPrefix(answer, "$") && answer != "$-1" {
		value, err = c.in.ReadString('\n')
		value = strings.TrimSuffix(value, "\r\n")
	}
	return answer, value, err
}

// TestSharedState runs many memcached and Redis clients that increment a counter and take locks, through three nodes
// and a proxy, while the leader is killed, frozen and killed again. It checks that no increment is lost or applied
// twice, and that no two clients hold a lock at the same time.
func TestSharedState(t *testing.T) {
	t.Parallel()
	testutil.Large(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*testutil.Timeout)
	defer cancel()
	dir := testutil.ShortDir(t)
	var doors []endpoint
	// The function flags returns the flags that make the named process listen for memcached and Redis clients. It also
	// adds both sockets to the list of endpoints under test.
	flags := func(owner string) (flags []string) {
		for _, d := range []endpoint{{owner, false, filepath.Join(dir, owner+".m")}, {owner, true,
			filepath.Join(dir, owner+".r")}} {
			doors = append(doors, d)
			flags = append(flags, map[bool]string{false: "-memcached", true: "-redis"}[d.redis], "UNIX:"+d.path)
		}
		return flags
	}
	servers := newCluster(t, ctx, func(s *daemons.Server) []string { return flags(s.Name) })
	proxy := flags("proxy")
	for _, s := range servers {
		proxy = append(proxy, "-server", s.Listen.String())
	}
	start(t, proxy...)

	count := newCounter(t)
	locks := []*lock{newLock(t, "redis", true, time.Hour), newLock(t, "memcached", false, time.Hour),
		newLock(t, "redis-short", true, time.Second), newLock(t, "memcached-short", false, time.Second)}
	var callers sync.WaitGroup
	run, stop := context.WithCancel(ctx)
	for i := range 16 {
		d := doors[i%len(doors)]
		callers.Go(func() { count.runClient(&textClient{ctx: run, endpoint: d}) })
		for _, l := range locks {
			if d.redis == l.redis {
				callers.Go(func() { l.runClient(&textClient{ctx: run, endpoint: d}, fmt.Sprint("caller", i)) })
			}
		}
	}
	flow := func() {
		t.Helper()
		goOn := make(map[string]func() bool)
		for _, l := range locks {
			goOn[l.name] = l.progressCheck()
		}
		count.waitForProgress()
		for name, ok := range goOn {
			testutil.Eventually(t, "more holders of "+name, ok)
		}
	}
	for _, trouble := range []string{"kill", "freeze", "kill"} {
		flow()
		victim := leader(t, ctx, servers)
		t.Logf("%s %s", trouble, victim.Name)
		if trouble == "kill" {
			victim.Kill()
			count.waitForProgress()
			testutil.OK(t, victim.Start())
			continue
		}
		testutil.OK(t, victim.Freeze())
		count.waitForProgress()
		testutil.OK(t, victim.Signal(syscall.SIGCONT))
	}
	flow()
	stop()
	callers.Wait()
	for _, d := range doors {
		count.check(&textClient{ctx: ctx, endpoint: d})
	}
	t.Logf("counter: %d acknowledged increments, %d with unknown outcome", len(count.acked), count.unknown)
	for _, l := range locks {
		l.check()
	}
}
