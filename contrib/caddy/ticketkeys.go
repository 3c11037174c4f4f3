// Package caddy has the Caddy servers of a fleet resume each other's TLS sessions. It is a module for Caddy, which
// takes its session ticket keys from a distcache cluster, where they are changed for all servers at once:
//
//	xcaddy build --with github.com/distcache/distcache/contrib/caddy
//
// "dc_admin tickets create web" makes a set of keys, and this part of Caddy's JSON configuration uses it:
//
//	"apps": {"tls": {"session_tickets": {"key_source": {
//		"provider": "distcache", "cache": "UNIX:/run/distcache/tickets", "set": "web"
//	}}}}
package caddy

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddytls"

	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/client/tlsresume"
)

func init() { caddy.RegisterModule(new(TicketKeys)) }

// TicketKeys are the session ticket keys that a distcache cluster keeps for a fleet.
type TicketKeys struct {
	// Where dc_client or dc_server listens, such as UNIX:/run/distcache/scache, the default. A dc_client with
	// -private-tickets, which the package's settings have, refuses to give out the keys.
	Cache string `json:"cache,omitempty"`
	// The name of the set of keys.
	Set string `json:"set"`

	log  *slog.Logger
	keys *followed
}

// DefaultCache is where the package's dc_client listens.
const DefaultCache = "UNIX:/run/distcache/scache"

var (
	_ caddytls.STEKProvider = (*TicketKeys)(nil)
	_ caddy.Provisioner     = (*TicketKeys)(nil)
	_ caddy.Validator       = (*TicketKeys)(nil)
)

// CaddyModule implements [caddy.Module].
func (*TicketKeys) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "tls.stek.distcache", New: func() caddy.Module { return new(TicketKeys) }}
}

// Provision implements [caddy.Provisioner].
func (t *TicketKeys) Provision(ctx caddy.Context) error {
	if t.Cache == "" {
		t.Cache = DefaultCache
	}
	t.log = ctx.Slogger()
	return nil
}

// Validate implements [caddy.Validator].
func (t *TicketKeys) Validate() error {
	if t.Set == "" {
		return errors.New(`"set" must name a set of ticket keys: "dc_admin tickets create NAME" makes one`)
	}
	return nil
}

// followed are the keys of a set, and the connection on which they come.
type followed struct {
	*tlsresume.Keys
	cache *client.Client
}

// Destruct implements [caddy.Destructor].
func (f *followed) Destruct() error { return errors.Join(f.Close(), f.cache.Close()) }

// sets are the sets in use. The configurations of before and after a reload share them, so that the keys stay when the
// cluster does not answer just then, and go on changing when the new configuration is refused.
var sets = caddy.NewUsagePool()

func (t *TicketKeys) name() string { return t.Set + " " + t.Cache }

// Initialize implements [caddytls.STEKProvider].
func (t *TicketKeys) Initialize(*caddytls.SessionTicketService) ([][32]byte, error) {
	f, _, err := sets.LoadOrNew(t.name(), func() (caddy.Destructor, error) {
		cache, err := client.New(t.Cache)
		if err != nil {
			return nil, fmt.Errorf("cache: %w", err)
		}
		return &followed{tlsresume.Follow(cache, t.Set, t.log), cache}, nil
	})
	if err != nil {
		return nil, err
	}
	t.keys = f.(*followed)
	return t.keys.Current(), nil
}

// lookEvery is how often the keys are compared. New ones are known for far longer before any server uses them.
const lookEvery = time.Second

// Next implements [caddytls.STEKProvider].
func (t *TicketKeys) Next(done <-chan struct{}) <-chan [][32]byte {
	changes := make(chan [][32]byte)
	go func() {
		defer sets.Delete(t.name())
		ticks := time.NewTicker(lookEvery)
		defer ticks.Stop()
		var last [][32]byte // what Initialize has returned may be old by now
		for {
			if now := t.keys.Current(); !slices.Equal(now, last) {
				select {
				case changes <- now:
					last = now
				case <-done:
					return
				}
			}
			select {
			case <-ticks.C:
			case <-done:
				return
			}
		}
	}()
	return changes
}
