package proxy

import (
	"time"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/wire/store"
)

// A proxyExtension has the methods of a Proxy that only this module's servers and programs call. They are not public,
// and a wrapper that embeds the Proxy does not inherit them; see package extension.
type proxyExtension struct{ *Proxy }

func init() { extension.Register(func(p *Proxy) any { return proxyExtension{p} }) }

var _ store.AsyncStore = proxyExtension{}

// Start implements [store.AsyncStore].
func (p proxyExtension) Start(r *store.Request, deadline time.Time, done store.Completion) {
	p.start(r, deadline, done)
}

// TakesRequestDB marks the store for optional.Interfaces.TakesRequestDB.
func (proxyExtension) TakesRequestDB() {}
