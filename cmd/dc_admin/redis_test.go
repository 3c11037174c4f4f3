package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// serveRedis starts a server of the Redis protocol that evicts above maxKeys, and returns its address.
func serveRedis(t *testing.T, maxKeys int, password string) string {
	records := store.NewMemory(maxKeys)
	t.Cleanup(func() { records.Close() })
	server, err := resp.New(resp.Config{Store: records, Password: password})
	testutil.OK(t, err)
	listener := testutil.Listen(t, "tcp")
	testutil.Serve(t, listener, server)
	return listener.Addr().String()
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
	t.Parallel()
	source := serveLogins(t)
	target := serveRedis(t, 100, "sesame")
	password := filepath.Join(t.TempDir(), "password")
	testutil.OK(t, os.WriteFile(password, []byte("sesame\n"), 0o600))
	expectRedisFailure(t, "NOAUTH", "copy", source, target)
	got := mustRun(t, "redis", "copy", source, target, "-target-password-file", password)
	if want := "The source and the target are equal. Keys compared: 30.\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	expectRedisFailure(t, "already has keys in database 0", "copy", target, source, "-source-password-file", password)
}

func TestRedisCopyFailsIfTargetEvicts(t *testing.T) {
	t.Parallel()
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
}

func TestRedisUsage(t *testing.T) {
	at := serveRedis(t, 1, "")
	expectRedisFailure(t, `takes "copy" or "compare"`)
	expectRedisFailure(t, `takes "copy" or "compare"`, "copy", at)
	expectRedisFailure(t, "the same address", "compare", at, at)
	expectRedisFailure(t, "-certs", "copy", at, "TLS:"+at)
	expectRedisFailure(t, "leave out -shard", "copy", "-shard", at, serveRedis(t, 1, ""))
	output := expectRedisFailure(t, "instead of a URL", "copy", "redis://:sesame@"+at, at)
	if strings.Contains(output, "sesame") {
		t.Error("the output shows the password")
	}
}
