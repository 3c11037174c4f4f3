package interop

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestRevocation follows "Revoke TLS sessions" in the guide for each server. Afterwards no old TLS session may resume,
// and a login in the same database must remain.
func TestRevocation(t *testing.T) {
	needs(t, "openssl", "redis-cli")
	t.Parallel()
	makeCertificate(t)
	f := newTestCluster(t, 1, 2)
	redisCommand(f.places[0].redis, "SET", "login", "alice")
	for _, c := range []struct {
		program
		row string // how the server's row in the guide's table begins
	}{
		{httpd("redis"), "Apache httpd with `socache_redis`"},
		{httpd("memcache"), "Apache httpd with `socache_redis` or `socache_memcache`"},
		{h2oSessions("BINARY"), "h2o"}, {nghttpx, "nghttpx"}, {postfix, "Postfix"}, {stunnel, "stunnel"},
		{proftpd("memcache"), "ProFTPD"}, {proftpd("redis"), "ProFTPD"},
	} {
		t.Run(c.name, func(t *testing.T) {
			needs(t, c.needs...)
			if c.root && os.Geteuid() != 0 {
				t.Skip("this program must run as root")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
			defer cancel()
			var servers instanceGroup
			t.Cleanup(func() { servers.stop(t) })
			visits := servers.open(t, t, c.program, [2]endpoints(f.places))
			for _, v := range visits {
				testutil.OK(t, v.writeAndFind(ctx))
			}
			servers.stop(t)
			output(t, "sh", "-c", revocationScript(t, f, c.row))
			startAgain(t, servers[1])
			for _, v := range visits {
				if resumed, err := v.lookup(ctx); resumed || err != nil {
					t.Errorf("%s: resumed: %t, error: %v", v.name, resumed, err)
				}
			}
			if redisCommand(f.places[0].redis, "EXISTS", "login") != "1" {
				t.Error("the login is gone")
			}
		})
	}
}

// revocationScript returns the guide's shell function and the command in the given row of its table, directed at f.
func revocationScript(t *testing.T, f *testCluster, row string) string {
	t.Helper()
	guide, err := os.ReadFile(testutil.SourcePath("docs/tls-sessions.md"))
	testutil.OK(t, err)
	_, section, _ := strings.Cut(string(guide), "## Revoke TLS sessions")
	between := func(text, start, end string) string {
		_, rest, found := strings.Cut(text, start)
		if !found {
			t.Fatalf("the guide lacks %q", start)
		}
		inside, _, _ := strings.Cut(rest, end)
		return inside
	}
	function := "revoke()" + between(section, "revoke()", "\n\n")
	command := between(between(section, "| "+row, "\n"), "| `", "`")
	return strings.NewReplacer(
		"redis-cli", "redis-cli -p "+port(f.places[0].redis),
		"dc_admin", filepath.Join(bin, "dc_admin")+" -connect UNIX:"+filepath.Join(f.nodes[0].Dir, "admin.sock"),
	).Replace(function + "\n" + command)
}

// startAgain starts a server that was stopped, and waits until it listens.
func startAgain(t *testing.T, server *instance) {
	t.Helper()
	testutil.OK(t, server.Start())
	testutil.Until(t, func() error {
		testutil.OK(t, server.Died())
		conn, err := net.Dial(network(server.at), server.at)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
