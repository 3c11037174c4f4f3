package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// start runs dc_snoop with args in the background and waits until it is ready.
func start(t *testing.T, args ...string) *testutil.Daemon {
	t.Helper()
	return testutil.Start(t, func(ctx context.Context, stdout, stderr io.Writer) error {
		return run(ctx, append(args, "-log-format", "json"), stdout, stderr)
	})
}

// cache starts an in-memory distcache server and returns its listener.
func cache(t *testing.T) net.Listener {
	t.Helper()
	store := store.NewMemory(0)
	s, err := server.New(server.Config{Store: store})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp")
	testutil.Serve(t, l, s)
	t.Cleanup(func() { store.Close() })
	return l
}

func TestRun(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		at := "UNIX:" + filepath.Join(t.TempDir(), "sock")
		d := start(t, "-listen", at, "-server", "IP:"+cache(t).Addr().String(), "-stats")
		c, err := client.Dial(at)
		testutil.OK(t, err)
		testutil.OK(t, c.Add(t.Context(), []byte("\xca\xfe"), []byte("hello"), time.Minute))
		c.Close()
		testutil.Eventually(t, "the connection's end", func() bool {
			return strings.Contains(d.Out.String(), "close  ")
		})
		testutil.OK(t, d.Stop())
		want := []string{"open     from ", "-> ADD      uid=1          id=cafe               5 B  timeout 1m",
			"<- ADD      uid=1          id=cafe                    OK ", "close    by the client",
			"1 new connection, 0 open"}
		lines := strings.Split(d.Out.String(), "\n")
		for i, part := range want {
			if len(lines) <= i || !strings.Contains(lines[i], part) {
				t.Fatalf("no %q in line %d of\n%s", part, i+1, d.Out.String())
			}
		}
		if strings.Contains(d.Out.String(), "\x1b") || !strings.HasPrefix(lines[len(want)-1], "--- ") {
			t.Errorf("got\n%s", d.Out.String())
		}
	})
}

func TestWarnsOfPlaintextOnTheNetwork(t *testing.T) {
	for flags, want := range map[string]bool{
		"-listen :9002 -server 127.0.0.1:9001":          true,
		"-listen 127.0.0.1:9002 -server 127.0.0.1:9001": false,
	} {
		var log strings.Builder
		testutil.OK(t, run(t.Context(), strings.Fields("-check "+flags), io.Discard, &log))
		if strings.Contains(log.String(), "unencrypted") != want {
			t.Errorf("%s: got %q", flags, &log)
		}
	}
}

func TestAddressInUse(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		l := cache(t)
		free := filepath.Join(t.TempDir(), "sock")
		args := []string{"-listen", "UNIX:" + free, "-listen", "IP:" + l.Addr().String(), "-server", "IP:localhost:1"}
		err := run(t.Context(), args, io.Discard, io.Discard)
		var said strings.Builder
		if err == nil || config.Exit(program, err, &said) != 1 ||
			!strings.Contains(said.String(),
				"address already in use\nAnother process is listening on that address. "+
					"Stop it, or use another address.") ||
			!strings.Contains(said.String(), l.Addr().String()) {
			t.Errorf("got error %v and output %q, want an address-in-use hint", err, said.String())
		}
		freed, err := testutil.Address(t, "UNIX:"+free).Listen(t.Context())
		if err != nil {
			t.Fatal(fmt.Errorf("the first listener was left open: %w", err))
		}
		freed.Close()
	})
}

func TestOutputFile(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, "traffic")
		at := "UNIX:" + filepath.Join(dir, "sock")
		d := start(t, "-listen", at, "-server", "IP:"+cache(t).Addr().String(), "-output", path)
		c, err := client.Dial(at)
		testutil.OK(t, err)
		testutil.OK(t, c.Add(t.Context(), []byte("\xca\xfe"), []byte("hello"), time.Minute))
		c.Close()
		testutil.OK(t, d.Stop())
		if b, err := os.ReadFile(path); err != nil || !strings.Contains(string(b), "id=cafe") {
			t.Errorf("the file holds %q, %v", b, err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the file is %v, %v", info, err)
		}
	})
}

// TestOutputPipeWithoutAReader checks that dc_snoop fails to start, instead of blocking, if -output is a named pipe
// with no reader.
func TestOutputPipeWithoutAReader(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "pipe")
		testutil.OK(t, syscall.Mkfifo(path, 0o600))
		err := run(t.Context(), strings.Fields("-listen IP:127.0.0.1:0 -server IP:127.0.0.1:1 -output "+path),
			io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), "-output: open "+path+": named pipe has no reader") {
			t.Errorf("got %v", err)
		}
	})
}

// TestHangup checks that SIGHUP reloads the certificates and does not stop dc_snoop.
func TestHangup(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ca := filepath.Join(t.TempDir(), "ca")
		testutil.OK(t, tlsconf.InitCA(ca, "test", time.Now()))
		certs, err := tlsconf.NewCert(ca, tlsconf.Request{Role: tlsconf.Client, Name: "web"}, time.Now())
		testutil.OK(t, err)
		d := start(t, "-listen", "TLS:127.0.0.1:0", "-certs", certs, "-server", "IP:"+cache(t).Addr().String())
		const loaded = "certificate loaded"
		testutil.Eventually(t, "the initial load", func() bool { return strings.Contains(d.Log.String(), loaded) })
		testutil.Signal(t, syscall.SIGHUP)
		testutil.Eventually(t, "a reload", func() bool { return strings.Count(d.Log.String(), loaded) == 2 })
		if len(d.Ended) > 0 {
			t.Error("dc_snoop exited after SIGHUP")
		}
	})
}
