package main

import (
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestForeignProtocols checks that a client speaking the wrong protocol for a port is disconnected immediately, and
// that the log names both protocols. It also checks that commands in the body of an HTTP request are not executed,
// since any web page can make a browser send such a request.
func TestForeignProtocols(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := start(t, "-memory", "-listen", "IP:127.0.0.1:0", "-memcached", "IP:127.0.0.1:0",
			"-redis", "IP:127.0.0.1:0")
		ports := map[string]string{
			"distcache's protocol": p.clients[0],
			"memcached's protocol": p.Logged["listening for clients of memcached"][0],
			"Redis' protocol":      p.Logged["listening for clients of Redis"][0],
		}
		const set = "set planted 0 0 1\r\nx\r\n"
		for _, c := range []struct{ speaks, says, not string }{
			{"TLS", "\x16\x03\x01\x00\xc8\x01\x00\x00\xc4\x03\x03", ""},
			{"HTTP", "POST / HTTP/1.1\r\nHost: cache\r\nContent-Length: 24\r\n\r\n" + set, ""},
			{"distcache's protocol", "\x00\x11\x00\x00\x00\x00\x00\x00\x01\x00\x01\x01\x00\x01x",
				"distcache's protocol"},
			{"memcached's binary protocol", "\x80\x00\x00\x01" + strings.Repeat("\x00", 7) + "\x01",
				"memcached's protocol"},
			{"Redis' protocol", "*2\r\n$3\r\nGET\r\n$1\r\nx\r\n", "Redis' protocol"},
			{"memcached's protocol", "get x\r\n", "text"},
		} {
			for own, at := range ports {
				// Skip the ports for which this request is valid. A plain text command is valid for both memcached and
				// Redis.
				if own == c.not || c.not == "text" && own != "distcache's protocol" {
					continue
				}
				conn := testutil.Dial(t, "tcp", at)
				_, err := io.WriteString(conn, c.says)
				testutil.OK(t, err)
				if got, err := io.ReadAll(conn); len(got) > 0 || err != nil {
					t.Errorf("%s to one for %s: answered %q, %v", c.speaks, own, got, err)
				}
				want := "the client speaks " + c.speaks + ", not " + own
				testutil.Eventually(t, want, func() bool { return strings.Contains(p.Log.String(), want) })
			}
		}
		conn := testutil.Dial(t, "tcp", ports["memcached's protocol"])
		_, err := io.WriteString(conn, "get planted\r\nquit\r\n")
		testutil.OK(t, err)
		if got, _ := io.ReadAll(conn); string(got) != "END\r\n" {
			t.Errorf("after the requests: %q", got)
		}
	})
}
