package access

import (
	"cmp"
	"fmt"
	"net"
	"strings"
)

// maxDescribed limits the number of clients that Describe names.
const maxDescribed = 4

// Describe names the clients of a store call for a log message, as in "web1 at 10.0.1.1:40312". There are several if
// their writes have shared a commit.
func Describe(clients Clients) string {
	if len(clients) == 0 {
		return "this program or its administrator"
	}
	var names []string
	for _, c := range clients[:min(len(clients), maxDescribed)] {
		names = append(names, c.describe())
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
