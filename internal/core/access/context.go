package access

import (
	"context"

	"github.com/distcache/distcache/wire"
)

// This file lets a node find out, from the context of a store call, which clients the call serves. The context is in
// one of three states:
//
//   - It has no clients. The call comes from the program itself, and the rules do not apply.
//   - It has clients. The server has checked their request, and the node checks a write again before each attempt.
//   - It has a nil client. The call comes from a server that has no Guard, because a wrapper hides the node from it.

type clientsKey struct{}

// WithClients returns a context for store calls on behalf of clients. It returns ctx if there are no clients.
func WithClients(ctx context.Context, clients ...*Client) context.Context {
	if len(clients) == 0 {
		return ctx
	}
	return context.WithValue(ctx, clientsKey{}, clients)
}

// ContextValue implements the Value method of a context that has the client c. Unlike [WithClients], it does not
// allocate.
func (c *Client) ContextValue(key any) any {
	if key != (clientsKey{}) {
		return nil
	}
	return c
}

// clientsOf returns the clients of ctx.
func clientsOf(ctx context.Context) []*Client {
	value := ctx.Value(clientsKey{})
	if c, ok := value.(*Client); ok {
		return []*Client{c}
	}
	clients, _ := value.([]*Client)
	return clients
}

// CheckServer returns wire.Denied if the cluster has rules, and ctx comes from a server that cannot enforce them.
func (g *Guard) CheckServer(ctx context.Context) error {
	if clients := clientsOf(ctx); len(clients) == 0 || clients[0] != nil {
		return nil
	}
	if p, err := g.Await(ctx); err != nil || p.IsZero() {
		return err
	}
	g.refusals.Add(1)
	g.log.WarnOf("", "refusing all requests of a server that cannot enforce the access rules, because its store "+
		"wraps this node; give the wrapper the method Unwrap() store.Store")
	return wire.Denied
}
