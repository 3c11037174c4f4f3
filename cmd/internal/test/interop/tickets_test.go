package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"os/exec"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// ticketsOf returns a function that creates user scenarios (visits) for TLS session tickets. In each scenario, a client
// gets a ticket from one server instance and resumes the session at the other. This succeeds only if the instances
// share ticket keys through the store.
func ticketsOf(name string) func(*testing.T, [2]string, [2]endpoints) []*visit {
	return func(t *testing.T, at [2]string, places [2]endpoints) []*visit {
		all := tls(name, browsers...)(t, at, places)
		for _, v := range all {
			v.keysOnly = true
		}
		return all
	}
}

// h2oTickets runs h2o with its TLS ticket keys in memcached. h2o generates the keys itself. If two instances generate
// keys at once, the slower one notices the other's write and adopts its keys.
var h2oTickets = program{
	name: "h2o tickets", needs: []string{"h2o"},
	start:  func(t *testing.T, at endpoints) instance { return h2oAt(t, at, "ticket", "BINARY") },
	visits: ticketsOf("h2o tickets"),
}

// nghttpxTickets runs nghttpx with its TLS ticket keys in memcached. nghttpx only reads the keys; rotate writes them.
var nghttpxTickets = program{
	name: "nghttpx tickets", needs: []string{"nghttpx", "redis-cli"},
	start: func(t *testing.T, at endpoints) instance {
		testutil.OK(t, rotate(t.Context(), at))
		return nghttpxAt(t, "--tls-ticket-key-memcached="+comma(at.memcached), "--tls-ticket-key-memcached-interval=1s")
	},
	visits: func(t *testing.T, at [2]string, places [2]endpoints) []*visit {
		all := ticketsOf("nghttpx tickets")(t, at, places)
		for _, v := range all {
			leave := v.write
			// After the client gets a TLS session ticket, rotate the ticket keys. The server must then use an older key
			// to resume the session.
			v.write = func(ctx context.Context) error {
				if err := leave(ctx); err != nil {
					return err
				}
				return rotate(ctx, places[0])
			}
		}
		return all
	},
}

// rotate adds a ticket key to nghttpx's record, and keeps the eleven previous keys. The record has a version number of
// 4 bytes, and each key has a length of 2 bytes.
func rotate(ctx context.Context, at endpoints) error {
	const script = `local old = redis.call('GETRANGE', KEYS[1], 4, 4 + 11*50 - 1)
		return redis.call('SET', KEYS[1], string.char(0, 0, 0, 1, 0, 48) .. ARGV[1] .. old)`
	key := (rand.Text() + rand.Text())[:48]
	out, err := exec.CommandContext(ctx, "redis-cli", "-e", "-p", port(at.redis), "EVAL", script, "1",
		"nghttpx:tls-ticket-key", key).CombinedOutput()
	if err != nil {
		return fmt.Errorf("rotating the keys: %w\n%s", err, out)
	}
	return nil
}
