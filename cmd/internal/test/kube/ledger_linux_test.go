package kube

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
)

const (
	// writeInterval leaves most of the CPU time to the cluster.
	writeInterval = 20 * time.Millisecond
	// commandTimeout is how long a client waits before it connects again.
	commandTimeout = 10 * time.Second
)

// A redisConn sends inline Redis commands.
type redisConn struct {
	net.Conn
	in *bufio.Reader
}

// dialRedis connects to address. config is nil for a connection without TLS.
func dialRedis(address string, config *tls.Config) (*redisConn, error) {
	conn, err := net.DialTimeout("tcp", address, commandTimeout)
	if err == nil && config != nil {
		conn = tls.Client(conn, config)
	}
	return &redisConn{conn, bufio.NewReader(conn)}, err
}

// do returns the reply to command. It joins the elements of an array with spaces. A string must not contain a newline.
func (c *redisConn) do(command string) (string, error) {
	if err := c.SetDeadline(time.Now().Add(commandTimeout)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprint(c, command, "\r\n"); err != nil {
		return "", err
	}
	return c.readReply()
}

func (c *redisConn) readReply() (string, error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	switch line = strings.TrimSpace(line); {
	case strings.HasPrefix(line, "-"):
		return "", errors.New(line)
	case strings.HasPrefix(line, "$") && line != "$-1":
		line, err = c.in.ReadString('\n')
	case strings.HasPrefix(line, "*"):
		var n int
		n, err = strconv.Atoi(line[1:])
		for line = ""; n > 0 && err == nil; n-- {
			var element string
			element, err = c.readReply()
			line += " " + element
		}
	}
	return strings.TrimSpace(line), err
}

// A ledger is an application that stores new records through a Service, and remembers the acknowledged ones.
type ledger struct {
	c        *cluster
	service  string
	port     int
	tls      *tls.Config
	password string
	stop     func() // stop ends the writes

	mu           sync.Mutex
	attempts     int
	acknowledged []int
}

// start writes records in the background until l.stop is called or the test ends.
func (l *ledger) start() *ledger {
	ctx, cancel := context.WithCancel(l.c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for turn := 0; wait.For(ctx, pollInterval); turn++ {
			if addresses := l.c.endpoints(l.service, l.port); len(addresses) > 0 {
				l.write(ctx, addresses[turn%len(addresses)])
			}
		}
	})
	l.stop = func() {
		cancel()
		writer.Wait()
	}
	l.c.t.Cleanup(l.stop)
	l.waitForWrites()
	return l
}

func (l *ledger) dial(address string) (*redisConn, error) {
	conn, err := dialRedis(address, l.tls)
	if err == nil && l.password != "" {
		if _, err = conn.do("AUTH " + l.password); err != nil {
			conn.Close()
		}
	}
	return conn, err
}

// write stores records through one node until a write fails or ctx is done.
func (l *ledger) write(ctx context.Context, address string) {
	conn, err := l.dial(address)
	if err != nil {
		return
	}
	defer conn.Close()
	for wait.For(ctx, writeInterval) {
		l.attempts++
		if reply, _ := conn.do(fmt.Sprintf("SET key%d %s%[1]d", l.attempts, valuePrefix)); reply != "+OK" {
			return
		}
		l.mu.Lock()
		l.acknowledged = append(l.acknowledged, l.attempts)
		l.mu.Unlock()
	}
}

const valuePrefix = "ledger-value-"

func (l *ledger) written() []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acknowledged)
}

// waitForWrites waits until the cluster has acknowledged 20 more writes.
func (l *ledger) waitForWrites() {
	l.c.t.Helper()
	want := len(l.written()) + 20
	waitFor(l.c.t, "acknowledged writes", func() error {
		if got := len(l.written()); got < want {
			return fmt.Errorf("got %d, want %d", got, want)
		}
		return nil
	})
}

// finish checks that the cluster still accepts writes, ends the writes, and verifies them.
func (l *ledger) finish() {
	l.c.t.Helper()
	l.waitForWrites()
	l.stop()
	l.verify()
}

// verify reads every acknowledged write through every node. The writes must have ended.
func (l *ledger) verify() {
	t := l.c.t
	t.Helper()
	addresses, written := l.c.endpoints(l.service, l.port), l.written()
	if len(addresses) == 0 {
		t.Fatalf("the Service %s has no endpoints", l.service)
	}
	for _, address := range addresses {
		for batch := range slices.Chunk(written, 200) {
			for i, value := range l.read(address, batch) {
				if value != fmt.Sprint(valuePrefix, batch[i]) {
					t.Fatalf("acknowledged write %d is missing at %s", batch[i], address)
				}
			}
		}
	}
	t.Logf("%d acknowledged writes, all read back through %d nodes; %d writes were not acknowledged", len(written),
		len(addresses), l.attempts-len(written))
}

// read returns the values of the given writes. It waits for the node's reply, which an election can delay.
func (l *ledger) read(address string, writes []int) (values []string) {
	l.c.t.Helper()
	command := "MGET"
	for _, n := range writes {
		command += fmt.Sprint(" key", n)
	}
	waitFor(l.c.t, "a reply from "+address, func() error {
		conn, err := l.dial(address)
		if err != nil {
			return err
		}
		defer conn.Close()
		reply, err := conn.do(command)
		values = strings.Fields(reply)
		return err
	})
	if len(values) != len(writes) {
		l.c.t.Fatalf("%s returned %d values for %d keys", address, len(values), len(writes))
	}
	return values
}
