package main

import (
	"bytes"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

// wantReply writes request to c, and fails the test unless the reply starts with want.
func wantReply(t *testing.T, c net.Conn, request, want string) {
	t.Helper()
	c.SetDeadline(time.Now().Add(testutil.Timeout))
	if _, err := io.WriteString(c, request); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("%q: got %q, %v; want %q", request, got[:n], err, want)
	}
}

// connect finds the given message in the log of p, and dials the listening address that the message reports. The
// message must have been logged exactly once.
func connect(t *testing.T, p *process, network, message string) net.Conn {
	t.Helper()
	at := p.Logged[message]
	if len(at) != 1 {
		t.Fatalf("log message %q has addresses %q, want exactly one", message, at)
	}
	return testutil.Dial(t, network, at[0])
}

// TestOtherProtocols checks that memcached and Redis clients of two proxies share the data of one server.
func TestOtherProtocols(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		records := store.NewMemory(0)
		defer records.Close()
		serve(t, dir+"/s", records)
		testutil.OK(t, os.WriteFile(dir+"/password", []byte("sesame\n"), 0o600))
		args := []string{"-server", "UNIX:" + dir + "/s", "-memcached", "IP:127.0.0.1:0", "-redis", "IP:127.0.0.1:0",
			"-redis-password-file", dir + "/password", "-max-value", "10"}
		p, other := start(t, args...), start(t, append(args, "-admin", "UNIX:"+dir+"/admin")...)
		if len(p.clients) > 0 {
			t.Errorf("listening on %q without -listen, want no listener", p.clients)
		}

		cached := connect(t, p, "tcp", "listening for clients of memcached")
		wantReply(t, cached, "set k 0 0 5\r\nvalue\r\n", "STORED\r\n")
		wantReply(t, cached, "set k 0 0 11\r\nvalue value\r\n", "SERVER_ERROR object too large for cache\r\n")
		wantReply(t, cached, "set k 0 0 5\r\nvalue\r\n", "STORED\r\n")

		redis := connect(t, other, "tcp", "listening for clients of Redis")
		wantReply(t, redis, "GET k\r\n", "-NOAUTH Authentication required.\r\n")
		wantReply(t, redis, "AUTH sesame\r\n", "+OK\r\n")
		wantReply(t, redis, "GET k\r\n", "$5\r\nvalue\r\n")
		wantReply(t, redis, "FLUSHALL\r\n", "-")

		_, metrics := testutil.Page(t, "unix", dir+"/admin", "/metrics")
		for _, want := range []string{
			`distcache_frontend_requests_total{command="get",protocol="redis",status="ok"} 1`,
			`distcache_frontend_requests_total{command="set",protocol="memcached",status="ok"} 0`,
			`distcache_frontend_connections{protocol="redis"} 1`,
			`distcache_frontend_request_duration_seconds_count{protocol="redis"} 2`,
		} {
			if !strings.Contains(metrics, want) {
				t.Errorf("the metrics lack %s", want)
			}
		}
		testutil.OK(t, p.Stop())
		testutil.OK(t, other.Stop())
	})
}

// TestSessiond checks that sessiond clients of two proxies share the data of one server.
func TestSessiond(t *testing.T) {
	testutil.LargeButRaced(t) // A bubble has no UDP.
	dir := t.TempDir()
	sessions := store.NewMemory(0)
	defer sessions.Close()
	serve(t, dir+"/s", sessions)
	args := []string{"-server", "UNIX:" + dir + "/s", "-sessiond", "UDP:127.0.0.1:0", "-memcached", "IP:127.0.0.1:0",
		"-timeout", "1m"}
	p, other := startReady(t, args...), startReady(t, append(args, "-admin", "UNIX:"+dir+"/admin")...)

	key := strings.Repeat("k", 32)
	stunnel := connect(t, p, "udp", "listening for stunnel")
	_, err := io.WriteString(stunnel, "\x01\x00\x01\x00"+key+"session")
	testutil.OK(t, err)
	resuming := connect(t, other, "udp", "listening for stunnel")
	testutil.Eventually(t, "the session can be read", func() bool {
		answer := make([]byte, 100)
		resuming.SetDeadline(time.Now().Add(testutil.Timeout))
		_, err := io.WriteString(resuming, "\x01\x01\x00\x00"+key)
		testutil.OK(t, err)
		n, err := resuming.Read(answer)
		testutil.OK(t, err)
		return bytes.HasSuffix(answer[:n], []byte(key+"session"))
	})

	const want = `distcache_frontend_requests_total{command="get",protocol="sessiond",status="ok"} 1`
	testutil.Eventually(t, "the metrics have "+want, func() bool {
		_, metrics := testutil.Page(t, "unix", dir+"/admin", "/metrics")
		return strings.Contains(metrics, want)
	})
	testutil.OK(t, p.Stop())
	testutil.OK(t, other.Stop())
}
