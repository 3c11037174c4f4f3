package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/nodename"
	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/wire"
)

// This file implements -listener-name. Access rules select a client by the name in its certificate. The clients of a
// listener without certificates get the listener's name instead.

// ListenerNameFlag adds the flag -listener-name, which only nodes have.
func (o *Options) ListenerNameFlag() {
	o.listenerNames = make(map[string]string)
	o.set.List("listener-name", "[ADDR=]NAME,…", "a comma-separated list of NAME or ADDR=NAME",
		"the name under which access rules apply to the clients of the listener ADDR, which has no certificates; a "+
			"NAME alone is for all other such listeners", o.addListenerName)
}

func (o *Options) addListenerName(word string) error {
	i := strings.LastIndexByte(word, '=')
	address, name := word[:max(i, 0)], word[i+1:]
	if !nodename.Valid(name) {
		return fmt.Errorf("a name has %s, not %q", nodename.Rule, name)
	}
	if address != "" {
		parse, format := config.ParseAddress, wire.Address.String
		if isUDP(address) {
			parse, format = parseUDP, formatUDP
		}
		at, err := parse(address)
		if err != nil {
			return err
		}
		address = format(at)
	}
	if old, ok := o.listenerNames[address]; ok && old != name {
		return fmt.Errorf("one listener has the names %s and %s", old, name)
	}
	o.listenerNames[address] = name
	return nil
}

// listenerName returns the name of the listener with the given address, or "" if it has none.
func (o *Options) listenerName(address string) string {
	if name, ok := o.listenerNames[address]; ok {
		return name
	}
	return o.listenerNames[""]
}

// nameListeners passes the name of each open listener to g, which applies the access rules for that name to the
// listener's clients.
func (s *Servers) nameListeners(g *access.Guard) {
	for l, at := range s.service.ClientListeners {
		g.NameListener(l, s.opts.listenerName(at.String()))
	}
	for i, c := range s.sockets {
		g.NameListener(c, s.opts.listenerName(formatUDP(s.opts.sessiond[i])))
	}
}

// plainListeners returns the addresses of the client listeners without certificates. The parameter listen holds the
// addresses of -listen.
func (o *Options) plainListeners(listen []wire.Address) (plain []string) {
	for _, at := range slices.Concat(listen, o.memcached, o.redis) {
		if !at.Secure() {
			plain = append(plain, at.String())
		}
	}
	for _, at := range o.sessiond {
		plain = append(plain, formatUDP(at))
	}
	return plain
}

// CheckListenerNames returns a usage error if -listener-name has an address that is not a client listener without
// certificates. The parameter listen holds the addresses of -listen.
func (o *Options) CheckListenerNames(listen []wire.Address) error {
	for address := range o.listenerNames {
		if address != "" && !slices.Contains(o.plainListeners(listen), address) {
			return config.Usagef("-listener-name: %s is not the address of a client listener without certificates",
				address)
		}
	}
	return nil
}

// UnnamedListeners returns the addresses of the client listeners that have neither certificates nor a name. The
// parameter listen holds the addresses of -listen.
func (o *Options) UnnamedListeners(listen []wire.Address) []string {
	hasName := func(address string) bool { return o.listenerName(address) != "" }
	return slices.DeleteFunc(o.plainListeners(listen), hasName)
}

// WarnUnnamed logs a warning that no access rule can match the clients of the listeners in unnamed. It does so whenever
// the cluster gets access rules, or their default changes. It returns when ctx is done.
func WarnUnnamed(ctx context.Context, g *access.Guard, unnamed []string, log *slog.Logger) {
	if g == nil || len(unnamed) == 0 {
		return
	}
	for warned, running := "", true; running; running = wait.For(ctx, time.Second) {
		if p, err := g.LocalPolicy(); err == nil {
			may := ""
			if p.DefaultNone {
				may = "nothing"
			} else if !p.IsZero() {
				may = "everything"
			}
			if may != warned && may != "" {
				log.Warn("the cluster has access rules, but the clients of these listeners have no certificate and no "+
					"name, so they may do "+may+"; name them with -listener-name",
					"listeners", strings.Join(unnamed, ","))
			}
			warned = may
		}
	}
}
