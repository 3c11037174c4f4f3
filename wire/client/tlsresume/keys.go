package tlsresume

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire/store"
)

// initialLoadTimeout is how long Follow waits for the set at most.
const initialLoadTimeout = time.Second

// Keys are a set of ticket keys as it is in the cluster. Make them with [Follow]. All methods may be called at once.
type Keys struct {
	latest atomic.Pointer[[][32]byte]
	stop   context.CancelFunc
	done   chan struct{}
	once   sync.Once
}

// Follow follows the set of a name until Close. The store is a [client.Client], or any other that has records; it must
// stay open until then. While the set is not there, and when its keys' time is over without an answer of the store, the
// keys are random ones of this process: then it resumes its own sessions only. A nil logger says nothing.
//
// Connect the client to a node, or to a dc_client without -private-tickets.
//
// [client.Client]: https://pkg.go.dev/github.com/distcache/distcache/wire/client#Client
func Follow(s store.Records, name string, log *slog.Logger) *Keys {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	k := &Keys{done: make(chan struct{})}
	var ctx context.Context
	ctx, k.stop = context.WithCancel(context.Background())
	f := tickets.Follow(name, log)
	first, cancel := context.WithTimeout(ctx, initialLoadTimeout)
	next := k.refresh(first, f, s)
	cancel()
	go func() {
		defer close(k.done)
		for {
			timer := time.NewTimer(max(time.Until(next), 10*time.Millisecond))
			select {
			case <-ctx.Done():
				timer.Stop()
				return
			case <-timer.C:
				next = k.refresh(ctx, f, s)
			}
		}
	}()
	return k
}

// step does what is due, and returns when something is due next.
func (k *Keys) refresh(ctx context.Context, f *tickets.Follower, s store.Records) time.Time {
	next := f.Look(ctx, s, time.Now())
	ring, _, changes := f.Ring(time.Now())
	keys := ring.Go()
	k.latest.Store(&keys)
	if changes.Before(next) {
		return changes
	}
	return next
}

// Close ends the following. Configurations that use the keys keep the last ones.
func (k *Keys) Close() error {
	k.once.Do(k.stop)
	<-k.done
	return nil
}

// Current returns the keys of now, as [tls.Config.SetSessionTicketKeys] takes them: the first seals, all open.
func (k *Keys) Current() [][32]byte { return *k.latest.Load() }

// Config returns a configuration for servers that has each handshake use the keys of its time. It is made of a copy of
// base, in which everything must be that a handshake needs, NextProtos and certificates among them: what
// [http.Server.ServeTLS] adds by itself comes too late. For HTTP/2, NextProtos are "h2" and "http/1.1".
//
// Changing the keys of a configuration by SetSessionTicketKeys does not reach servers that have cloned it.
//
// [http.Server.ServeTLS]: https://pkg.go.dev/net/http#Server.ServeTLS
func (k *Keys) Config(base *tls.Config) *tls.Config {
	c := &configCache{keys: k, base: base.Clone()}
	out := base.Clone()
	out.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if base.GetConfigForClient != nil {
			if own, err := base.GetConfigForClient(hello); own != nil || err != nil {
				if own != nil {
					own = own.Clone()
					own.SetSessionTicketKeys(k.Current())
				}
				return own, err
			}
		}
		return c.config(), nil
	}
	return out
}

// Listener accepts TLS connections on l with Config(base).
func (k *Keys) Listener(l net.Listener, base *tls.Config) net.Listener {
	return tls.NewListener(l, k.Config(base))
}

// A current is a configuration with the keys of now.
type configCache struct {
	keys *Keys
	base *tls.Config

	mu         sync.Mutex
	cachedKeys *[][32]byte // the keys of made
	cached     *tls.Config
}

func (c *configCache) config() *tls.Config {
	now := c.keys.latest.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cachedKeys != now {
		c.cached, c.cachedKeys = c.base.Clone(), now
		c.cached.GetConfigForClient = nil
		c.cached.SetSessionTicketKeys(*now)
	}
	return c.cached
}
