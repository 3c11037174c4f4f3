package frontend

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

// A protectedServer is a Redis server with a password file.
type protectedServer struct {
	*Servers
	t    *testing.T
	path string
}

// startProtected starts a server whose password file has the given text.
func startProtected(t *testing.T, text string) protectedServer {
	p := protectedServer{t: t, path: filepath.Join(t.TempDir(), "password")}
	p.write(text)
	opts, tls, err := parseFlags("-redis", "IP:127.0.0.1:1", "-redis-password-file", p.path)
	testutil.OK(t, err)
	log := slog.New(slog.DiscardHandler)
	testutil.OK(t, opts.LoadCredentials(tls, 0, log))
	records := store.NewMemory(0)
	t.Cleanup(func() { records.Close() })
	p.Servers = New(opts, new(daemon.Service))
	testutil.OK(t, p.Open(Config{Store: records, Logger: log, Registry: prometheus.NewRegistry()}))
	t.Cleanup(func() { p.Shutdown(context.Background()) })
	return p
}

func (p protectedServer) write(text string) {
	testutil.OK(p.t, os.WriteFile(p.path, []byte(text), 0o600))
}

// reload reloads the password file, and checks that the log has the text want but no password.
func (p protectedServer) reload(want string) {
	p.t.Helper()
	var log testutil.Buffer
	testutil.Returns(p.t, "the reload", func() { p.ReloadPasswords(slog.New(slog.NewTextHandler(&log, nil))) })
	if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "-secret") {
		p.t.Errorf("want a log message with %q, and no password; got %s", want, got)
	}
}

// acceptsOnly checks that the server accepts passwords, and no other password that the tests use.
func (p protectedServer) acceptsOnly(passwords ...string) {
	p.t.Helper()
	ours, theirs := net.Pipe()
	defer ours.Close()
	go p.redis.ServeConn(theirs)
	c := fronttest.Client{TB: p.t, Conn: testutil.LimitReads(p.t, ours)}
	for _, password := range []string{"a-secret", "b-secret", "c-secret", "a", ""} {
		c.Send(fronttest.Command("AUTH", password))
		if reply := c.Line(); (reply == "+OK") != slices.Contains(passwords, password) {
			p.t.Errorf("AUTH %q: got %s, but the passwords are %q", password, reply, passwords)
		}
	}
}

func TestPasswordsChangeStepByStep(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startProtected(t, "b-secret\nalso-accept a-secret\nc-secret\n")
		p.acceptsOnly("a-secret", "b-secret")
		p.write("c-secret\nalso-accept b-secret\n")
		p.reload("passwords=2")
		p.acceptsOnly("b-secret", "c-secret")
		p.write("c-secret\n")
		p.reload("passwords=1")
		p.acceptsOnly("c-secret")
		p.write("a-secret\n") // This password was current at the start, but no longer is.
		p.reload("none of the current passwords")
		p.acceptsOnly("c-secret")
	})
}

// TestReloadRecognizesACutPassword checks a remainder that is too long to be refused for its length.
func TestReloadRecognizesACutPassword(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startProtected(t, "b-secret\nalso-accept a-secret-too")
		p.reload("passwords=2")
		p.write("b-secret\nalso-accept a-secret")
		p.reload(":2: the line seems to be cut off")
		p.acceptsOnly("b-secret")
		p.write("b-secret\nalso-accept a-secret\n")
		p.reload("passwords=2")
		p.acceptsOnly("a-secret", "b-secret")
	})
}

func TestUnusableFileKeepsThePasswords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const both = "b-secret\nalso-accept a-secret\n"
		writing := func(text string) func(protectedServer) {
			return func(p protectedServer) { p.write(text) }
		}
		for want, spoil := range map[string]func(protectedServer){
			"none of the current passwords":     writing("b-secret\n"),
			"also-accept OLD":                   writing("b-secret\nalso-accept a\n"),
			":2: the line seems to be cut off":  writing("a-secret\nalso-accept a"),
			"is empty":                          writing(""),
			"has 9 passwords; the maximum is 8": writing(both + strings.Repeat("also-accept c-secret\n", 7)),
			":3: the password is 513 bytes":     writing(both + "also-accept " + strings.Repeat("x", 513)),
			"chmod 600": func(p protectedServer) {
				p.write(both)
				testutil.OK(t, os.Chmod(p.path, 0o644))
			},
			"no such file": func(p protectedServer) { testutil.OK(t, os.Remove(p.path)) },
			"not a regular file": func(p protectedServer) {
				testutil.OK(t, os.Remove(p.path))
				testutil.OK(t, syscall.Mkfifo(p.path, 0o600))
			},
		} {
			p := startProtected(t, "a-secret\n")
			spoil(p)
			p.reload(want)
			p.reload("keeping the current passwords") // The refused file has not become the current one.
			p.acceptsOnly("a-secret")
		}
	})
}
