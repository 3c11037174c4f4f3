package loadtest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/wire"
)

// probeTimeout is how long each server may take to accept a connection in the reachability check before a run.
const probeTimeout = 3 * time.Second

// reachableAddresses connects to each address once, and returns the addresses that accepted the connection. It returns
// an error if none did.
func reachableAddresses(ctx context.Context, addresses []wire.Address) (up []wire.Address, err error) {
	var errs []error
	for _, a := range addresses {
		if a.Network() == "fd" { // Do not test an inherited file descriptor, because it can be dialed only once.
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
			errs = append(errs, fmt.Errorf("cannot connect to %s: %w", a, err))
		}
	}
	if len(up) == 0 {
		return nil, errors.Join(errs...)
	}
	return up, nil
}
