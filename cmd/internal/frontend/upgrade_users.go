package frontend

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/wire"
)

// maxUsersReplyBytes limits how much countRedisUsers reads: the reply to AUTH, and the header of the list of users.
const maxUsersReplyBytes = 1024

// CheckRedisUsers is part of -check. It returns a usage error if the program that is running at an address of -redis
// has users from ACL SETUSER, which 0.17.0 allowed with -allow-flush. Call it after [Options.LoadCredentials].
func (o *Options) CheckRedisUsers(ctx context.Context) error {
	if !o.allowFlush {
		return nil
	}
	for _, at := range o.redis {
		if o.countRedisUsers(ctx, at) > 1 { // The user "default" always exists.
			err := config.Usagef("-redis %v: the running program has Redis users, which this version lacks", at)
			return config.Hint(err, `Move their clients to the user "default", and delete the users with ACL DELUSER. `+
				`After the upgrade, "dc_admin access password" gives each application its own password.`)
		}
	}
	return nil
}

// countRedisUsers returns the length of the reply to ACL USERS at the address at, or 0 if there is no such reply.
func (o *Options) countRedisUsers(ctx context.Context, at wire.Address) (users int) {
	at, isReachable := localAddress(at)
	if !isReachable {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	conn, err := at.Dial(ctx)
	if err != nil {
		return 0
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })

	replies := bufio.NewScanner(io.LimitReader(conn, maxUsersReplyBytes))
	if len(o.passwords) > 0 {
		fmt.Fprintf(conn, "*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n", len(o.passwords[0]), o.passwords[0])
		replies.Scan()
	}
	fmt.Fprint(conn, "ACL USERS\r\n")
	replies.Scan()
	_, _ = fmt.Sscanf(replies.Text(), "*%d", &users) // After any failure, users stays 0.
	return users
}
