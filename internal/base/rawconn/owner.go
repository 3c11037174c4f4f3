package rawconn

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
)

// An OwnerError reports that the process listening on a Unix socket belongs to an untrusted user.
type OwnerError struct{ User int }

func (e *OwnerError) Error() string {
	return fmt.Sprintf("the socket belongs to user %d, who is not root, the current user or an allowed user", e.User)
}

// OwnedBy returns a dial function that checks who owns the server of a Unix socket. The listening process must belong
// to root, to the current user, or to a user ID in users. Without this check, any local user could impersonate the
// server by binding its path in a world-writable directory first.
func OwnedBy(dial func(context.Context) (net.Conn, error), users ...int) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		if _, uid, ok := PeerProcess(c); ok && uid != 0 && uid != os.Geteuid() && !slices.Contains(users, uid) {
			c.Close()
			return nil, &OwnerError{uid}
		}
		return c, nil
	}
}
