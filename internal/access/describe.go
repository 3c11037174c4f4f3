package access

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"github.com/distcache/distcache/internal/base/keymask"
)

// NoName stands for the empty name in logs, tables and metrics.
const NoName = "(no name)"

// beforeChannel precedes the channel in the description of what a client lacks.
const beforeChannel = " access to the channel "

// describeChannelAccess describes access to channel in the mode m, for the operator. It masks secrets in the name.
func describeChannelAccess(channel string, m Mode) string {
	return m.String() + beforeChannel + `"` + keymask.Mask([]byte(channel)) + `"`
}

// maxDescribed limits the number of clients that DescribeFlush names.
const maxDescribed = 4

// DescribeFlush names the clients that flush database db for a log message, as in "web1 at 10.0.1.1:40312" or "shop via
// proxy1 at 10.0.1.2:40312". There are several if their writes have shared a commit.
func DescribeFlush(clients Clients, db int) string {
	if len(clients) == 0 {
		return "this program or its administrator"
	}
	var names []string
	for _, c := range clients[:min(len(clients), maxDescribed)] {
		description := c.describe()
		if applications := c.announcedFlushers(db); len(applications) > 0 {
			description = strings.Join(applications, " or ") + " via " + description
		}
		names = append(names, description)
	}
	if more := len(clients) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("one of %d more", more))
	}
	return strings.Join(names, " or ")
}

func (c *Client) describe() string {
	name := cmp.Or(c.Name(), "a client")
	switch {
	case c == nil || c.remote == nil:
		return name
	case c.remote.Network() == "unix":
		return name + " on a Unix socket"
	}
	return name + " at " + c.remote.String()
}

// describeMachine is like describe, but leaves out the port, which differs among a client's connections.
func (c *Client) describeMachine() string {
	if from, ok := c.remote.(*net.TCPAddr); ok {
		return cmp.Or(c.Name(), "a client") + " at " + from.IP.String()
	}
	return c.describe()
}
