package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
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

// nghttpxTickets runs nghttpx with its TLS ticket keys in memcached. nghttpx only reads the keys; the script in
// docs/tls-sessions.md writes them.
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

// TestKeysAreKept checks that the key rotation script in docs/tls-sessions.md never loses older keys: if it cannot read
// them, it must write nothing.
func TestKeysAreKept(t *testing.T) {
	testutil.Needs(t, "redis-cli", "openssl")
	m := store.NewMemory(0)
	defer m.Close()
	records := &unreadable{Records: m}
	s, err := resp.New(resp.Config{Store: records})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp")
	testutil.Serve(t, l, s)
	at := endpoints{redis: l.Addr().String()}

	for i, want := range []int{1, 2, 3, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 12} {
		records.failing.Store(i == 3)
		if err := rotate(t.Context(), at); (err != nil) != (i == 3) {
			t.Errorf("run %d: %v", i, err)
		}
		r, err := m.Load(t.Context(), []byte("nghttpx:tls-ticket-key"), true)
		if err != nil || len(r.Value) != 4+want*50 {
			t.Errorf("after run %d: got a record of %d bytes, want %d keys: %v", i, len(r.Value), want, err)
		}
	}
}

// unreadable wraps a store so that reads fail while failing is set. Writes still succeed.
type unreadable struct {
	store.Records
	failing atomic.Bool
}

func (u *unreadable) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	if u.failing.Load() {
		return wire.Record{}, wire.Disconnected
	}
	return u.Records.Load(ctx, key, value)
}

// rotate adds a new ticket key for nghttpx by running the script in docs/tls-sessions.md.
func rotate(ctx context.Context, at endpoints) error {
	docs, err := os.ReadFile(testutil.SourcePath("docs/tls-sessions.md"))
	if err != nil {
		return err
	}
	_, script, _ := strings.Cut(string(docs), "    #!/bin/sh\n")
	script, _, found := strings.Cut(script+"\n", "\n\n")
	if !found {
		return fmt.Errorf("docs/tls-sessions.md has no script")
	}
	script = strings.ReplaceAll(script, "redis-cli", "redis-cli -p "+port(at.redis))
	out, err := exec.CommandContext(ctx, "sh", "-c", script).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "OK") {
		return fmt.Errorf("rotating the keys: %v\n%s", err, out)
	}
	return nil
}
