package frontend

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// serveUsers responds to ACL USERS with reply, on one connection. If password is not empty, the client must send it
// first.
func serveUsers(l net.Listener, password, reply string) {
	conn, err := l.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	isAuthenticated := password == ""
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		switch {
		case lines.Text() == password:
			isAuthenticated = true
			fmt.Fprint(conn, "+OK\r\n")
		case lines.Text() == "ACL USERS" && isAuthenticated:
			fmt.Fprint(conn, reply)
			return
		}
	}
}

func TestCheckRedisUsers(t *testing.T) {
	const onlyDefault, withShop = "*1\r\n$7\r\ndefault\r\n", "*2\r\n$7\r\ndefault\r\n$4\r\nshop\r\n"
	for _, test := range []struct {
		args, password, reply string
		refused               bool
	}{
		{"-allow-flush", "", withShop, true},
		{"-allow-flush", "a secret", withShop, true},
		{"-allow-flush", "", onlyDefault, false},
		{"-allow-flush", "", "-UNSUPPORTED there are no Redis users\r\n", false},
		{"-allow-flush", "", "", false},
		{"", "", withShop, false},
	} {
		l := testutil.Listen(t, "tcp")
		go serveUsers(l, test.password, test.reply)
		o, _, err := parseFlags(strings.Fields(test.args + " -redis " + l.Addr().String())...)
		testutil.OK(t, err)
		if test.password != "" {
			o.passwords = []string{test.password}
		}
		if err := o.CheckRedisUsers(t.Context()); (err != nil) != test.refused {
			t.Errorf("%q with the reply %q: got %v", test.args, test.reply, err)
		}
	}
}
