package endurance

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	replyTimeout = 20 * time.Second
	// commandsPerConnection is after how many commands a client connects to another server.
	commandsPerConnection = 500
	// maxFailedShare is the share of a client's steps that may fail, as some do during a restart.
	maxFailedShare = 0.05
)

// A load is a set of clients, each of which repeats one step at a fixed rate.
type load struct {
	t       *testing.T
	cluster *cluster
	ctx     context.Context
	stop    func() // stop stops the clients, and waits for them.
	running sync.WaitGroup
	clients []*loadClient
	// checks holds the functions that look for the clients' acknowledged writes after the load has stopped. They return
	// an error if they could not read the data, and fail the test if the data are wrong.
	checks []func(*loadClient) error
}

func startLoad(t *testing.T, c *cluster) *load {
	ctx, cancel := context.WithCancel(t.Context())
	l := &load{t: t, cluster: c, ctx: ctx}
	l.stop = func() {
		cancel()
		l.running.Wait()
	}
	t.Cleanup(l.stop)
	for _, start := range []func(*load){sessions, rewrites, shortTTLs, queue, stream, messages, scripts, visitors} {
		start(l)
	}
	return l
}

// repeat starts a client that calls step perSecond times per second, with the numbers 0, 1, 2 and so on. After a
// delay the client catches up, so that the amount of live data does not depend on the machine's speed.
func (l *load) repeat(name string, perSecond int, step func(c *loadClient, n int) error) {
	c := l.newClient(name)
	l.clients = append(l.clients, c)
	l.running.Go(func() {
		defer c.disconnect()
		start := time.Now()
		for n := 0; l.ctx.Err() == nil; n++ {
			if c.steps.Add(1); step(c, n) != nil {
				c.failed.Add(1)
			}
			time.Sleep(time.Until(start.Add(time.Duration(n+1) * time.Second / time.Duration(perSecond))))
		}
	})
}

func (l *load) newClient(name string) *loadClient {
	return &loadClient{t: l.t, cluster: l.cluster, name: name, random: rand.New(rand.NewPCG(1, uint64(len(l.clients))))}
}

// check fails the test if an acknowledged write is missing, or if a client has failed too often.
func (l *load) check() {
	for _, c := range l.clients {
		if float64(c.failed.Load()) > maxFailedShare*float64(c.steps.Load()) {
			l.t.Errorf("%s: %d of %d steps failed", c.name, c.failed.Load(), c.steps.Load())
		}
	}
	c := l.newClient("final check")
	defer c.disconnect()
	for _, check := range l.checks {
		testutil.Until(l.t, func() error { return check(c) })
	}
}

// String returns how many steps each client has made.
func (l *load) String() string {
	var counts []string
	for _, c := range l.clients {
		counts = append(counts, fmt.Sprintf("%s %d (%d failed)", c.name, c.steps.Load(), c.failed.Load()))
	}
	return strings.Join(counts, ", ")
}

// A loadClient is a Redis client that changes its server from time to time, and after an error.
type loadClient struct {
	t       *testing.T
	cluster *cluster
	name    string
	random  *rand.Rand

	conn          *workload.Conn
	sent          int // sent is the number of commands on conn.
	steps, failed atomic.Int64
}

// do sends a command and returns its reply as text. It fails the test on an error reply that no restart explains.
func (c *loadClient) do(words ...any) (string, error) {
	if c.sent >= commandsPerConnection {
		c.disconnect()
	}
	if c.conn == nil {
		nc, err := c.cluster.dialRedis(c.random.Int())
		if err != nil {
			return "", err
		}
		c.conn = workload.NewConn(nc, replyTimeout)
	}
	command := make([]string, len(words))
	for i, word := range words {
		command[i] = fmt.Sprint(word)
	}
	c.sent++
	reply, err := c.conn.Do(command...)
	if refusal, ok := errors.AsType[workload.ErrorReply](err); ok {
		if code, _, _ := strings.Cut(string(refusal), " "); code != "UNAVAILABLE" && code != "INDOUBT" {
			c.t.Errorf("%s: %s: %v", c.name, command[0], refusal)
		}
	}
	if err != nil {
		c.disconnect()
	}
	return reply, err
}

func (c *loadClient) disconnect() {
	if c.conn != nil {
		c.conn.Close()
	}
	c.conn, c.sent = nil, 0
}
