package compat

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A counterClient runs transactions that increment three counters together: a string, a hash field and the length of a
// list. It alternates between MULTI and a Lua script, and is the only writer of its keys. If transactions are atomic,
// the three counters are always equal. If each transaction runs exactly once, they grow by one each time.
type counterClient struct {
	name    string // the prefix of this client's Redis keys
	address string

	committed atomic.Int64 // transactions that were acknowledged
	failed    atomic.Int64 // transactions that got an error response, and may or may not have run
	lastError atomic.Value // the most recent error response
}

const incrementScript = `return {redis.call('INCR', KEYS[1]), redis.call('HINCRBY', KEYS[2], 'n', 1),
	redis.call('RPUSH', KEYS[3], '')}`

// run runs transactions until ctx is done. It returns an error if a result is wrong or the connection fails.
func (c *counterClient) run(ctx context.Context) error {
	nc, err := net.Dial("tcp", c.address)
	if err != nil {
		return err
	}
	defer nc.Close()
	conn := workload.NewConn(nc, testutil.Timeout)
	for i, last := 0, int64(0); ctx.Err() == nil; i++ {
		time.Sleep(loadPause)
		got, err := c.increment(conn, i%2 == 0)
		if refused := workload.ErrorReply(""); errors.As(err, &refused) {
			c.lastError.Store(refused)
			c.failed.Add(1)
			continue
		} else if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		var text, field, length int64
		_, err = fmt.Sscanf(got, "[%d %d %d]", &text, &field, &length)
		committed := c.committed.Add(1)
		if err != nil || text != field || text != length || text <= last || text > committed+c.failed.Load() {
			return fmt.Errorf("%s: got %s after %d, with %d committed and %d failed transactions", c.name, got, last,
				committed, c.failed.Load())
		}
		last = text
	}
	return nil
}

func (c *counterClient) increment(conn *workload.Conn, byScript bool) (string, error) {
	text, hash, list := c.name+":string", c.name+":hash", c.name+":list"
	if byScript {
		return conn.Do("EVAL", incrementScript, "3", text, hash, list)
	}
	for _, command := range [][]string{{"MULTI"}, {"INCR", text}, {"HINCRBY", hash, "n", "1"}, {"RPUSH", list, ""}} {
		if _, err := conn.Do(command...); err != nil {
			return "", fmt.Errorf("%s was not queued: %v", command[0], err)
		}
	}
	return conn.Do("EXEC")
}
