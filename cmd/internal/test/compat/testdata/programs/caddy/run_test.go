package caddy

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/client/tlsresume"
)

// TestTicketKeys calls the module as Caddy does, and expects the keys that another server gets from the same cache.
func TestTicketKeys(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	module := &TicketKeys{Cache: os.Getenv("EXAMPLE_TICKETS"), Set: "web"}
	ok(module.Provision(caddy.Context{}))
	ok(module.Validate())
	keys, err := module.Initialize(nil)
	ok(err)
	changes := module.Next(t.Context().Done())

	cache, err := client.New(module.Cache)
	ok(err)
	defer cache.Close()
	other := tlsresume.Follow(cache, module.Set, nil)
	defer other.Close()

	poll, timeout := time.Tick(100*time.Millisecond), time.After(time.Minute)
	for !slices.Equal(keys, other.Current()) {
		select {
		case keys = <-changes:
		case <-poll:
		case <-timeout:
			t.Fatal("the module's keys differ from those of the other server")
		}
	}
}
