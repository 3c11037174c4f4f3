package loadtest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// probeTimeout is how long each server may take, before the start, to accept a connection.
const probeTimeout = 3 * time.Second

// newClient makes a client of a server. It does not connect yet. It does not care who listens on a unix socket: nothing
// that it sends is secret.
func newClient(a wire.Address, timeout time.Duration) (*client.Client, error) {
	return client.New(a.String(), client.WithDialer(a.Dial),
		client.WithTimeout(timeout), client.WithDialTimeout(timeout))
}

// accepting connects to every address once, and returns those that accept the connection. It is an error if none does.
func reachableAddresses(ctx context.Context, addresses []wire.Address) (up []wire.Address, err error) {
	var errs []error
	for _, a := range addresses {
		if a.Network() == "fd" { // can be dialled only once
			up = append(up, a)
			continue
		}
		dialCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		nc, err := a.Dial(dialCtx)
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil:
			_ = nc.Close()
			up = append(up, a)
		default:
			errs = append(errs, fmt.Errorf("connect to %s: %w", a, err))
		}
	}
	if len(up) == 0 {
		return nil, errors.Join(errs...)
	}
	return up, nil
}
