package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// serveRedis starts a server of the Redis protocol that evicts above maxKeys, and returns its address.
func serveRedis(t *testing.T, maxKeys int, password string) string {
	records := store.NewMemory(maxKeys)
	t.Cleanup(func() { records.Close() })
	return serveRedisWith(t, resp.Config{Store: records, Password: password})
}

// serveRedisWith is like serveRedis, for any configuration.
func serveRedisWith(t *testing.T, cfg resp.Config) string {
	server, err := resp.New(cfg)
	testutil.OK(t, err)
	listener := testutil.Listen(t, "tcp")
	testutil.Serve(t, listener, server)
	return listener.Addr().String()
}

// sendRedis executes one command on the server with the address at.
func sendRedis(t *testing.T, at, line string) {
	t.Helper()
	_, err := workload.NewConn(testutil.Dial(t, "tcp", at), testutil.Timeout).Do(strings.Fields(line)...)
	testutil.OK(t, err)
}

// serveLogins starts a server with 30 keys in database 0, and returns its address.
func serveLogins(t *testing.T) string {
	at := serveRedis(t, 100, "")
	conn := workload.NewConn(testutil.Dial(t, "tcp", at), testutil.Timeout)
	for i := range 30 {
		_, err := conn.Do("SET", fmt.Sprint("login:", i), "x", "EX", "5000")
		testutil.OK(t, err)
	}
	return at
}

// expectRedisFailure checks that "dc_admin redis" fails with an output that contains want, and returns the output.
func expectRedisFailure(t *testing.T, want string, args ...string) string {
	t.Helper()
	var stdout bytes.Buffer
	err := run(t.Context(), append([]string{"redis"}, args...), &stdout, io.Discard)
	output := stdout.String() + errorOutput(t, err)
	if !strings.Contains(output, want) {
		t.Errorf("%q: the output lacks %q:\n%s", args, want, output)
	}
	return output
}

func TestRedisCopy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := serveLogins(t)
		target := serveRedis(t, 100, "sesame")
		password := filepath.Join(t.TempDir(), "password")
		testutil.OK(t, os.WriteFile(password, []byte("sesame\n"), 0o600))
		expectRedisFailure(t, "NOAUTH", "copy", source, target)
		got := mustRun(t, "redis", "copy", source, target, "-target-password-file", password)
		if want := "The source and the target are equal. Keys compared: 30.\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		expectRedisFailure(t, "already has keys in database 0", "copy", target, source,
			"-source-password-file", password)
	})
}

func TestRedisCopyFailsIfTargetEvicts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := serveLogins(t)
		target := serveRedis(t, 20, "")
		output := expectRedisFailure(t, "database 0: 10 failed: missing in the target", "copy", source, target)
		if strings.Contains(output, "login:") {
			t.Error("the output shows keys without -with-data")
		}
		expectRedisFailure(t, "login:", "compare", source, target, "-with-data")
		expectRedisFailure(t, `"ok": false`, "compare", source, target, "-json")
		expectRedisFailure(t, "database 0: 10 failed", "compare", source, target, "-db", "0", "-db", "2")
		mustRun(t, "redis", "compare", source, target, "-db", "1,2")
	})
}

func TestRedisCopyToAnotherDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := serveLogins(t)
		target := serveLogins(t)
		mustRun(t, "redis", "copy", source, target, "-db", "0", "-target-db", "3")
		expectRedisFailure(t, "already has keys in database 3", "copy", source, target, "-db", "0", "-target-db", "3")
		expectRedisFailure(t, "database 0 (4 in the target): 30 failed", "compare", source, target, "-db", "0",
			"-target-db", "4")
		expectRedisFailure(t, "nothing was copied: database 70: the source refused SELECT", "copy", source, target,
			"-db", "70", "-target-db", "4")
		expectRedisFailure(t, "nothing was copied: database 64: the target refused SELECT", "copy", source, target,
			"-db", "0", "-target-db", "64")
	})
}

func TestRedisCopyRefusesOneCluster(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		records := store.NewMemory(0)
		t.Cleanup(func() { records.Close() })
		source := serveRedisWith(t, resp.Config{Store: records})
		target := serveRedisWith(t, resp.Config{Store: records})
		sendRedis(t, source, "SET login x")
		expectRedisFailure(t, "nothing was copied: the source and the target are the same cluster", "copy", source,
			target, "-db", "0", "-target-db", "1")
	})
}

// An unknownServer is a listener on whose connections DC.FLAGS is an unknown command.
type unknownServer struct{ net.Listener }

func (l unknownServer) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return olderConn{conn}, err
}

type olderConn struct{ net.Conn }

func (c olderConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, bytes.ReplaceAll(b[:n], []byte("DC."), []byte("NO.")))
	return n, err
}

func TestRedisCompareSaysThatFlagsAreUnchecked(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		records := store.NewMemory(0)
		t.Cleanup(func() { records.Close() })
		server, err := resp.New(resp.Config{Store: records})
		testutil.OK(t, err)
		source := unknownServer{testutil.Listen(t, "tcp")}
		testutil.Serve(t, source, server)
		args := []string{"redis", "compare", source.Addr().String(), serveRedis(t, 1, "")}
		code, out, notes := runWithStatus(t, args...)
		want := "The keys, values and TTLs are equal on both sides. Keys compared: 0. " +
			"memcached's client flags were not checked.\n"
		if code != 0 || out != want || !strings.Contains(notes, "does not know DC.FLAGS") {
			t.Errorf("got the exit status %d, the output %q and the warnings %q", code, out, notes)
		}
		if _, out, _ = runWithStatus(t, append(args, "-json")...); !strings.Contains(out, `"flags_unchecked": true`) {
			t.Errorf("the JSON output is %s", out)
		}
	})
}

func TestRedisUsage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		at := serveRedis(t, 1, "")
		expectRedisFailure(t, "exactly one number", "copy", "-target-db", "1", at, at)
		expectRedisFailure(t, "exactly one number", "copy", "-db", "0,1", "-target-db", "1", at, at)
		expectRedisFailure(t, "a database number", "copy", "-db", "0", "-target-db", "1,2", at, at)
		expectRedisFailure(t, "database numbers", "copy", "-db", "-1", at, at)
		expectRedisFailure(t, "unless -target-db", "copy", "-db", "64,0", at, at)
		expectRedisFailure(t, `takes "copy" or "compare"`)
		expectRedisFailure(t, `takes "copy" or "compare"`, "copy", at)
		expectRedisFailure(t, "the same address", "compare", at, at)
		expectRedisFailure(t, "-certs", "copy", at, "TLS:"+at)
		expectRedisFailure(t, "leave out -shard", "copy", "-shard", at, serveRedis(t, 1, ""))
	})
}
