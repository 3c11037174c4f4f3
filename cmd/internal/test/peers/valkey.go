package main

import (
	"bufio"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
)

// waitAOF is the command "WAITAOF 1 1 20". It waits up to 20 ms until the client's writes have been fsynced by the
// master and by one replica. The client repeats the command until both have done so.
//
// The short timeout avoids a stall. WAITAOF makes the master ask its replicas for their offsets once. A replica that
// receives a write and that question together responds before it has fsynced the write, and does not report again for
// up to a second. If no other client calls WAITAOF in that time, the write waits that long. Each repetition asks again.
const waitAOF = "*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$2\r\n20\r\n"

// durableRedis is the Redis protocol with WAITAOF after each write. A write then completes when it is on two of three
// disks, like a write to distcache.
var durableRedis = func() protocol {
	p := redisProtocol
	p.waitsForDisks = true
	return p
}()

var errNotDurable = errors.New("WAITAOF did not report the write on the disks of the master and a replica")

// newValkey configures a Valkey master with two replicas. It raises the frequency of the servers' timer from 10 to 100
// per second, because an idle master notices the timeout of WAITAOF only when that timer fires.
func newValkey(n *delaynet.Network, program, dir string) (contestant, error) {
	c, master, err := newReplicated(n, program, dir, "--hz", "100")
	c.connect = plainConnector(durableRedis, []string{master})
	c.preload = plainConnector(redisProtocol, []string{master})
	return c, err
}

// awaitDisks returns nil once WAITAOF has reported that the client's writes are on two disks. The client does not
// pipeline WAITAOF with its write: that was no faster with 64 workers, and it provokes the stall described at waitAOF.
func (c *plain) awaitDisks() error {
	return repeatWaitAOF(func() (bool, error) {
		c.out = append(c.out[:0], waitAOF...)
		if err := c.send(); err != nil {
			return false, err
		}
		return readWaitAOF(c.in)
	})
}

// repeatWaitAOF calls ask, which sends one WAITAOF and reads its response, until the writes are on two disks.
func repeatWaitAOF(ask func() (durable bool, err error)) error {
	for deadline := time.Now().Add(requestTimeout); time.Now().Before(deadline); {
		if durable, err := ask(); durable || err != nil {
			return err
		}
	}
	return errNotDurable
}

// readWaitAOF reads the response to WAITAOF, and reports whether the master and at least one replica have fsynced.
func readWaitAOF(r *bufio.Reader) (durable bool, err error) {
	if err := expect(r, "*2"); err != nil {
		return false, err
	}
	local, err := readInteger(r)
	if err != nil {
		return false, err
	}
	replicas, err := readInteger(r)
	return local == 1 && replicas >= 1, err
}

// readInteger reads an integer of the Redis protocol.
func readInteger(r *bufio.Reader) (int, error) {
	line, err := readLine(r)
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(string(line[1:]))
	if line[0] != ':' || err != nil {
		return 0, fmt.Errorf("unexpected response %.80q", line)
	}
	return n, nil
}
