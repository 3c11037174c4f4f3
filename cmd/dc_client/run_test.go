package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// A process is a dc_client that runs inside the test process.
type process struct {
	*testutil.Daemon
	clients, admins []string // addresses of the client and admin listeners
}

// start runs dc_client with args, and returns once it has logged that it started.
func start(t *testing.T, args ...string) *process {
	t.Helper()
	d := testutil.Start(t, func(ctx context.Context, stdout, stderr io.Writer) error {
		return run(ctx, append(args, "-log-format", "json"), stdout, stderr)
	})
	return &process{d, d.Logged["listening for clients"], d.Logged["listening for admin requests"]}
}

// serve starts a server for store on the Unix socket at path.
func serve(t *testing.T, path string, store store.Store) {
	t.Helper()
	s, err := server.New(server.Config{Store: store})
	testutil.OK(t, err)
	testutil.Serve(t, testutil.Listen(t, "unix", path), s)
}

func dial(t *testing.T, path string) *client.Client {
	t.Helper()
	c, err := client.Dial("UNIX:" + path)
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestProxy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		store := store.NewMemory(0)
		defer store.Close()
		serve(t, dir+"/s1", store)
		p := start(t, "-listen", "UNIX:"+dir+"/c", "-listen", "IP:127.0.0.1:0", "-server", "UNIX:"+dir+"/s1",
			"-connect", "UNIX:"+dir+"/s2",
			"-mintimeout", "60000", "-admin", "UNIX:"+dir+"/admin")
		if len(p.clients) != 2 || len(p.admins) != 1 {
			t.Fatalf("listening on %q and %q, want 2 client addresses and 1 admin address", p.clients, p.admins)
		}
		ctx := t.Context()
		c := dial(t, dir+"/c")
		testutil.OK(t, c.Add(ctx, []byte("id"), []byte("some data"), 0))
		if data, err := c.Get(ctx, []byte("id")); err != nil || string(data) != "some data" {
			t.Errorf("got %q, %v", data, err)
		}
		testutil.OK(t, c.Remove(ctx, []byte("id")))
		if err := c.Have(ctx, []byte("id")); err != wire.NotOK {
			t.Error(err)
		}

		var status struct {
			Servers []struct {
				Name, State, Error string
				Used               bool
			}
		}
		synctest.Sleep(time.Second)
		getJSON(t, dir+"/admin", "/v1/status", &status)
		if s := status.Servers; len(s) != 2 || !s[0].Used || s[0].Name != "UNIX:"+dir+"/s1" || s[1].State != "down" ||
			s[1].Error == "" {
			t.Errorf("unexpected status: %+v", status)
		}
		testutil.OK(t, p.Stop())
		if _, err := system.Current().Dial(t.Context(), "unix", dir+"/c"); err == nil {
			t.Error("dc_client still accepts connections after it stopped")
		}
	})
}

// getJSON fetches path from the admin HTTP server on the given socket, and decodes the JSON response into the last
// argument.
func getJSON(t *testing.T, socket, path string, into any) {
	t.Helper()
	code, text := testutil.Page(t, "unix", socket, path)
	if err := json.Unmarshal([]byte(text), into); err != nil || code != http.StatusOK {
		t.Fatalf("%s: %d, %v", path, code, err)
	}
}

// TestServerComesLater checks that dc_client starts without a reachable server, fails requests with Disconnected, and
// becomes ready when the server starts.
func TestServerComesLater(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		p := start(t, "-listen", "UNIX:"+dir+"/c", "-server", "UNIX:"+dir+"/s", "-retry", "20")
		c := dial(t, dir+"/c")
		for range 1000 {
			if _, err := c.Get(t.Context(), []byte("id")); err != wire.Disconnected {
				t.Fatalf("unexpected error: %v", err)
			}
		}
		const ready = `"msg":"ready"`
		if log := p.Log.String(); strings.Contains(log, ready) {
			t.Errorf("dc_client logged ready without a server:\n%s", log)
		}
		store := store.NewMemory(0)
		defer store.Close()
		serve(t, dir+"/s", store)
		testutil.Eventually(t, "dc_client logs ready", func() bool {
			return strings.Contains(p.Log.String(), ready)
		})
		testutil.Eventually(t, "requests reach the server", func() bool {
			return c.Have(t.Context(), []byte("id")) == wire.NotOK
		})
	})
}

// A gate is a test store whose Have method blocks for any four-byte ID, such as "slow", until the test closes the
// gate's channel.
type gate struct {
	store.Store
	entered chan struct{}
	open    chan struct{}
}

func (g *gate) Have(ctx context.Context, id []byte) error {
	if len(id) == len("slow") {
		g.entered <- struct{}{}
		<-g.open
	}
	return g.Store.Have(ctx, id)
}

// TestStopDrains checks that dc_client responds to the requests in flight before it exits.
func TestStopDrains(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		store := store.NewMemory(0)
		defer store.Close()
		g := &gate{store, make(chan struct{}, 1), make(chan struct{})}
		serve(t, dir+"/s", g)
		p := start(t, "-listen", "UNIX:"+dir+"/c", "-server", "UNIX:"+dir+"/s", "-timeout", "20s")
		c := dial(t, dir+"/c")
		answered := make(chan error, 1)
		go func() { answered <- c.Have(context.Background(), []byte("slow")) }()
		<-g.entered
		p.Cancel()
		synctest.Wait()
		if _, err := system.Current().Dial(t.Context(), "unix", dir+"/c"); err == nil {
			t.Error("dc_client still accepts connections while it stops")
		}
		close(g.open)
		if err := <-answered; err != wire.NotOK {
			t.Errorf("got %v, want NotOK", err)
		}
		testutil.OK(t, <-p.Ended)
	})
}

// TestClientGoesAway checks that a client that disconnects with a request in flight does not affect other clients or
// leak the request.
func TestClientGoesAway(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		store := store.NewMemory(0)
		defer store.Close()
		g := &gate{store, make(chan struct{}, 1), make(chan struct{})}
		serve(t, dir+"/s", g)
		start(t, "-listen", "UNIX:"+dir+"/c", "-server", "UNIX:"+dir+"/s", "-admin", "UNIX:"+dir+"/admin")
		nc := testutil.Dial(t, "unix", dir+"/c")
		if _, err := nc.Write(wire.AppendMessage(nil,
			&wire.Message{UID: 1, Op: wire.OpHave, Payload: []byte("slow")})); err != nil {
			t.Fatal(err)
		}
		<-g.entered
		nc.Close()
		c := dial(t, dir+"/c")
		if err := c.Have(t.Context(), []byte("quick")); err != wire.NotOK {
			t.Error(err)
		}
		close(g.open)
		var status struct{ Servers []struct{ In_Flight int } }
		synctest.Wait()
		getJSON(t, dir+"/admin", "/v1/status", &status)
		if len(status.Servers) != 1 || status.Servers[0].In_Flight > 0 {
			t.Errorf("got the status %+v, want no request in flight", status)
		}
		if err := c.Have(t.Context(), []byte("quick")); err != wire.NotOK {
			t.Error(err)
		}
	})
}

// TestLargeValuesForMany checks that many clients can read a large value concurrently, even though the responses exceed
// the server's output buffer limit and one client never reads.
func TestLargeValuesForMany(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		m := store.NewMemory(0)
		defer m.Close()
		_, err := m.Put(t.Context(), []byte("key"), wire.Record{Value: make([]byte, wire.MaxValue)}, wire.Condition{})
		testutil.OK(t, err)
		s, err := server.New(server.Config{Store: fronttest.Waiting(m), Limits: server.Limits{
			MaxUntaken: 8 << 20, RequestTimeout: testutil.Timeout}})
		testutil.OK(t, err)
		testutil.Serve(t, testutil.Listen(t, "unix", dir+"/s"), s)
		start(t, "-listen", "UNIX:"+dir+"/c", "-server", "UNIX:"+dir+"/s", "-timeout", testutil.Timeout.String())

		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		var all []*client.Client
		for range 40 {
			all = append(all, dial(t, dir+"/c"))
		}
		_, err = all[0].Load(ctx, []byte("key"), true)
		testutil.OK(t, err)
		idle := fronttest.Dial(t, dir+"/c")
		for uid := range uint32(20) {
			idle.Send(string(wire.AppendMessage(nil, &wire.Message{UID: uid, Op: codec.OpLoad,
				Payload: codec.AppendLoad(nil, []byte("key"), true)})))
		}
		var wg sync.WaitGroup
		for _, c := range all {
			wg.Go(func() {
				if r, err := c.Load(ctx, []byte("key"), true); err != nil || len(r.Value) != wire.MaxValue {
					t.Errorf("%d bytes, %v", len(r.Value), err)
				}
			})
		}
		wg.Wait()
		if n := s.Stats().Stalled; n > 0 {
			t.Errorf("the server closed %d connections as stalled, want 0", n)
		}
	})
}

func TestIdle(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		start(t, "-listen", "UNIX:"+dir+"/c", "-server", "UNIX:"+dir+"/s", "-idle", "20")
		nc := testutil.Dial(t, "unix", dir+"/c")
		if _, err := testutil.Read(t, nc, make([]byte, 1)); err != io.EOF {
			t.Errorf("reading: %v", err)
		}
	})
}

func TestAddressInUse(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		l := testutil.Listen(t, "tcp")
		at := "IP:" + l.Addr().String()
		for _, args := range [][]string{
			{"-server", "UNIX:/s", "-listen", at},
			{"-server", "UNIX:/s", "-listen", "UNIX:" + filepath.Join(t.TempDir(), "c"), "-admin", at},
		} {
			err := run(t.Context(), args, io.Discard, io.Discard)
			if err == nil || !strings.Contains(err.Error(), "address already in use") ||
				!strings.Contains(err.Error(), at) ||
				config.Exit(program, err, io.Discard) != 1 {
				t.Errorf("unexpected error: %v", err)
			}
		}
	})
}

// TestFailedStartIsReportedOnce checks that a failed start is not also logged as "stopped" on stderr, and that it is
// logged exactly once if there is a log file.
func TestFailedStartIsReportedOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var log bytes.Buffer
		err := run(t.Context(), []string{"-server", "IP:127.0.0.1:1", "-listen",
			"UNIX:" + filepath.Join(t.TempDir(), "none", "s")}, io.Discard, &log)
		if err == nil || strings.Contains(log.String(), "msg=stopped") {
			t.Errorf("got error %v, want an error and no stopped message; log:\n%s", err, &log)
		}
		path := filepath.Join(t.TempDir(), "log")
		if err := run(t.Context(), []string{"-server", "IP:127.0.0.1:1", "-listen", "UNIX:/none/there/s", "-log-file",
			path}, io.Discard, io.Discard); err == nil {
			t.Error("run succeeded, want an error")
		}
		if b, err := os.ReadFile(path); err != nil || strings.Count(string(b), "msg=stopped") != 1 ||
			!strings.Contains(string(b), "level=ERROR msg=stopped") {
			t.Errorf("want exactly one stopped message at level ERROR; read error %v, log file:\n%s", err, b)
		}
	})
}
