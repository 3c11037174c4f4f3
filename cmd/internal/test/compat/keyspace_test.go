package compat

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// keyspace describes the part of the compatibility test data that the first release did not support: Redis keys of
// every type in several databases, Redis functions, and TLS ticket keys.
type keyspace struct {
	// Records is the number of store entries that hold the Redis keys, Redis functions and ticket keys.
	Records int     `json:"records"`
	Queries []query `json:"queries"`
	Tickets string  `json:"tickets"` // Tickets is a hash of the TLS ticket keys, as computed by ticketsDigest.
	// Paged lists the keys in wideDB whose collections are stored in pages.
	Paged []string `json:"paged,omitempty"`
}

// A query is a Redis command together with the response that the recorded release gave.
type query struct {
	Command  []string `json:"command"`
	Response string   `json:"response"` // Response is in the form that abbreviate returns.
}

// abbreviate replaces a long response by its hash, which keeps the recorded files small.
func abbreviate(response string) string {
	if len(response) <= 8<<10 {
		return response
	}
	return fmt.Sprintf("%d bytes with SHA-256 %s", len(response), sumOf([]byte(response)))
}

// ticketSet is the name of the recorded set of ticket keys.
const ticketSet = "web"

const library = `#!lua name=recorded
redis.register_function('field', function(keys, args) return redis.call('HGET', keys[1], args[1]) end)`

// keyspaceWrites returns the Redis commands that create the compatibility test data. They exercise every kind of change
// that the Raft log can record for Redis keys.
func keyspaceWrites() [][]string {
	return append(splitCommands(
		"HSET hash a 1 b two c 3.5", "HDEL hash a",
		"SADD set x y z 42",
		"ZADD zset -inf low -1.5 minus 0 zero 2 two +inf high",
		"RPUSH list a b c", "LPUSH list first",
		"RPUSH large-list "+string(data("first", 3000))+" "+string(data("second", 3000)),
		"XADD stream 1-1 f v", "XADD stream 2-1 f w g x", "XADD stream 3-1 f y", "XDEL stream 3-1",
		"XGROUP CREATE stream group 0", "XREADGROUP GROUP group consumer STREAMS stream >", "XACK stream group 1-1",
		"HSET expiring f v", fmt.Sprintf("EXPIRE expiring %.0f", wire.MaxRecordTimeout.Seconds()/2),
		"HSET expiring g w",
		"SADD old-name m", "RENAME old-name new-name",
		"SELECT 1", "SET emptied x", "FLUSHDB", "MSET a 1 b 2",
		"SELECT 15", "MULTI", "GET absent", "HSET hash in fifteen", "INCRBY number 7", "EXEC",
	), []string{"FUNCTION", "LOAD", library})
}

// keyspaceRecords is how many records the Redis test data occupies in the store: 12 for Redis keys, one for the Redis
// functions, and one for the TLS ticket keys.
const keyspaceRecords = 12 + 2

// keyspaceQueries returns Redis commands that read back all the data that keyspaceWrites stores.
func keyspaceQueries() [][]string {
	return append(splitCommands(
		"SELECT 1", "MGET a b emptied", "DBSIZE",
		"SELECT 15", "HGETALL hash", "GET number", "DBSIZE",
		"SELECT 0", "HGETALL hash", "SMEMBERS set", "ZRANGE zset 0 -1 WITHSCORES", "LRANGE list 0 -1",
		"LRANGE large-list 0 -1", "XRANGE stream - +", "XPENDING stream group", "XINFO GROUPS stream",
		"HGETALL expiring", "TTL hash", "EXISTS old-name", "SMEMBERS new-name",
		"FCALL field 1 hash b", "FUNCTION LIST WITHCODE",
	), []string{"EVAL", "return redis.call('TTL', KEYS[1]) > 0", "1", "expiring"})
}

func splitCommands(lines ...string) (commands [][]string) {
	for _, line := range lines {
		commands = append(commands, strings.Fields(line))
	}
	return commands
}

// fillKeyspace writes the Redis test data through conn. It then reads the data back and returns the responses, for
// comparison with later releases. The store s must already contain the test's TLS ticket keys.
func fillKeyspace(ctx context.Context, conn *workload.Conn, s store.Records) (k *keyspace, err error) {
	if err := doAll(conn, keyspaceWrites()); err != nil {
		return nil, err
	}
	k = &keyspace{Records: keyspaceRecords}
	if err := k.record(conn, keyspaceQueries()); err != nil {
		return nil, err
	}
	k.Tickets, err = ticketsDigest(ctx, s)
	return k, err
}

// doAll sends the commands through conn, and stops at the first error.
func doAll(conn *workload.Conn, commands [][]string) error {
	for _, command := range commands {
		if _, err := conn.Do(command...); err != nil {
			return fmt.Errorf("%.40q: %w", command[:min(len(command), 5)], err)
		}
	}
	return nil
}

// record sends the commands through conn, and adds them and their responses to k.Queries.
func (k *keyspace) record(conn *workload.Conn, commands [][]string) error {
	for _, command := range commands {
		response, err := conn.Do(command...)
		if err != nil {
			return fmt.Errorf("%.40q: %w", command, err)
		}
		k.Queries = append(k.Queries, query{command, abbreviate(response)})
	}
	return nil
}

// ticketsDigest returns a hash of the test's TLS ticket keys in s. The hash covers the rotation period, the ticket
// lifetime, and the keys that a TLS server would receive.
func ticketsDigest(ctx context.Context, s store.Records) (string, error) {
	set, _, err := tickets.Load(ctx, s, ticketSet)
	if err != nil {
		return "", err
	}
	ring, ok := set.At(set.Keys[0].From)
	if !ok {
		return "", errors.New("the set of ticket keys has no current key")
	}
	return sumOf(fmt.Append(nil, set.Every, set.Life, ring.Next.From.UnixMilli(), ring.Go())), nil
}

// check verifies that the store s still holds the data that an earlier release wrote. It starts a Redis server on top
// of s, and expects the same response to each query as that release gave. It also compares the TLS ticket keys.
func (k *keyspace) check(ctx context.Context, s store.Records) (err error) {
	server, err := resp.New(resp.Config{Store: s, Limits: resp.Limits{RequestTimeout: testutil.Timeout}})
	if err != nil {
		return err
	}
	defer server.Close()
	if guard := access.GuardOf(s); guard != nil {
		guard.NameListener(nil, trustedClient) // ServeConn has no listener.
	}
	near, far := net.Pipe()
	defer near.Close()
	go server.ServeConn(far)
	conn := workload.NewConn(near, testutil.Timeout)
	for _, q := range k.Queries {
		if got, failed := conn.Do(q.Command...); failed != nil || abbreviate(got) != q.Response {
			err = errors.Join(err, fmt.Errorf("%.40q: got %.200q, %v, want %.200q", q.Command, got, failed,
				q.Response))
		}
	}
	if digest, failed := ticketsDigest(ctx, s); failed != nil || digest != k.Tickets {
		err = errors.Join(err, fmt.Errorf("the ticket keys have changed or cannot be read: %v", failed))
	}
	return err
}
