package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func joined(addresses []wire.Address) string {
	var words []string
	for _, a := range addresses {
		words = append(words, a.String())
	}
	return strings.Join(words, " ")
}

func TestDefaults(t *testing.T) {
	got, err := parse([]string{"-server", "IP:cache:9001"}, io.Discard)
	testutil.OK(t, err)
	if joined(got.listen) != "UNIX:/tmp/scache" || joined(got.servers) != "IP:cache:9001" || len(got.admin) > 0 {
		t.Errorf("wrong defaults: listen %v, servers %v, admin %v", got.listen, got.servers, got.admin)
	}
	if got.retry != 5*time.Second || got.timeout != 3*time.Second || got.idle != 0 || got.minTimeout != 0 {
		t.Errorf("unexpected options: %+v", got)
	}
}

func TestEveryFlag(t *testing.T) {
	got, err := parse(strings.Fields(`-listen UNIX:/a -listen IP:9001 -server IP:a:1,UNIX:/b -server IP:[::1]:2
		-retry 1 -idle 60000 -timeout 900ms -mintimeout 300000 -admin UNIX:/x -admin IP:127.0.0.1:9100
		-pidfile /p -killable -log-format json -log-level error`), io.Discard)
	testutil.OK(t, err)
	if joined(got.listen) != "UNIX:/a IP:9001" || joined(got.admin) != "UNIX:/x IP:127.0.0.1:9100" {
		t.Errorf("wrong addresses: listen %v, admin %v", got.listen, got.admin)
	}
	if joined(got.servers) != "IP:a:1 UNIX:/b IP:[::1]:2" {
		t.Errorf("servers = %v, want them in command-line order", got.servers)
	}
	if got.retry != time.Millisecond || got.idle != time.Minute || got.timeout != 900*time.Millisecond ||
		got.minTimeout != 5*time.Minute {
		t.Errorf("unexpected options: %+v", got)
	}
}

func TestFromEnvironmentAndFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dc_client.conf")
	testutil.OK(t, os.WriteFile(path, []byte("server IP:a:1, IP:b:2\nserver UNIX:/c\nretry 7\nidle 9\n"),
		0o600))
	t.Setenv("DC_CLIENT_CONFIG", path)
	t.Setenv("DC_CLIENT_RETRY", "8")
	got, err := parse([]string{"-idle", "10"}, io.Discard)
	testutil.OK(t, err)
	if joined(got.servers) != "IP:a:1 IP:b:2 UNIX:/c" || got.retry != 8*time.Millisecond ||
		got.idle != 10*time.Millisecond {
		t.Errorf("unexpected options: %+v", got)
	}
}

// TestServersFromOneSource checks that server lists from flags, the environment and the config file are not merged. The
// whole list comes from the highest-priority source that sets -server or its alias -connect.
func TestServersFromOneSource(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dc_client.conf")
	testutil.OK(t, os.WriteFile(path, []byte("connect IP:file:1\nserver IP:file:2\n"), 0o600))
	for _, test := range []struct{ args, env, want string }{
		{"-server IP:a:1 -connect IP:b:2", "IP:env:1", "IP:a:1 IP:b:2"},
		{"-connect IP:a:1 -connect IP:b:2", "IP:env:1", "IP:a:1 IP:b:2"},
		{"-config " + path, "IP:env:1", "IP:env:1"},
		{"-config " + path, "", "IP:file:1 IP:file:2"},
		{"-server IP:a:1 -config " + path, "", "IP:a:1"},
	} {
		t.Setenv("DC_CLIENT_CONNECT", test.env)
		got, err := parse(strings.Fields(test.args), io.Discard)
		testutil.OK(t, err)
		if joined(got.servers) != test.want {
			t.Errorf("%s with %q in the environment: servers are %v, want %s", test.args, test.env, got.servers,
				test.want)
		}
	}
}

func TestBadFlags(t *testing.T) {
	const ok = "-server IP:a:1 "
	for args, want := range map[string]string{
		"":                     "-server is required: give a dc_server's address, such as -server cache1:9001",
		ok + "word":            `unexpected argument "word": settings are given as -flag value`,
		"-server IP:9001":      "-server IP:9001 has no host to connect to: use HOST:PORT",
		"-server IP::9001":     "-server IP:9001 has no host to connect to: use HOST:PORT",
		ok + "-connect IPv4:9": "-server IPv4:9 has no host to connect to: use HOST:PORT",
		"-server IP:cache:0":   `-server: address "IP:cache:0": cannot connect to port 0`,
		ok + "-server IP:localhost:2 -listen IP:2": "-server IP:localhost:2 is the same address as -listen IP:2: " +
			"requests would loop back to this process",
		"-server UNIX:/tmp/scache": "-server UNIX:/tmp/scache is the same address as -listen UNIX:/tmp/scache: " +
			"requests would loop back to this process",
		"-server IP:a:1,IP:b:1 -connect IP:a:1": "-server IP:a:1 is given twice",
		ok + "-listen IP:9 -admin IP:9": "-listen IP:9 and -admin IP:9 overlap: " +
			"use a different address for each",
		ok + "-retry 0": `-retry takes a number of milliseconds from 1 to 3600000, ` +
			`or a duration such as 5s, not "0"`,
		ok + "-retry 3600001": `-retry takes a number of milliseconds from 1 to 3600000, ` +
			`or a duration such as 5s, not "3600001"`,
		ok + "-idle -1": `-idle takes a number of milliseconds from 0 to 31536000000, ` +
			`or a duration such as 5s, not "-1"`,
		ok + "-timeout 0s": `-timeout takes a duration above 0 such as 2s or 500ms, not "0s"`,
		ok + "-mintimeout soon": `-mintimeout takes a number of milliseconds from 0 to 604800000, ` +
			`or a duration such as 5s, not "soon"`,
	} {
		_, err := parse(strings.Fields(args), io.Discard)
		if err == nil || err.Error() != want {
			t.Errorf("%q: got  %v\nwant %s", args, err, want)
			continue
		}
		if code := config.Exit(program, err, io.Discard); code != 2 {
			t.Errorf("%q: exit status %d, want 2", args, code)
		}
	}
}

func TestUsage(t *testing.T) {
	var out bytes.Buffer
	if _, err := parse([]string{"-?"}, &out); !errors.Is(err, config.ErrDone) {
		t.Fatal(err)
	}
	for _, name := range []string{
		"listen", "server", "connect", "retry", "idle", "timeout", "mintimeout", "admin", "daemon", "pidfile", "user",
		"killable",
		"sockowner", "sockgroup", "sockperms", "log-format", "log-level", "config", "version", "h, -help, -?",
	} {
		if !strings.Contains(out.String(), "\n  -"+name) {
			t.Errorf("usage has no -%s", name)
		}
	}
}
