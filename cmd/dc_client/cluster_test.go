package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// newCluster starts a cluster of three dc_server processes. If flags is not nil, it supplies extra flags for each
// server.
func newCluster(t *testing.T, ctx context.Context, flags func(*daemons.Server) []string) daemons.Cluster {
	t.Helper()
	dir := t.TempDir()
	bin, err := testutil.Programs(dir, "dc_server")
	testutil.OK(t, err)
	program := []string{filepath.Join(bin, "dc_server")}
	servers, err := daemons.NewCluster(daemons.Config{Program: program, Dir: dir}, 3, "-timeout", "50s")
	testutil.OK(t, err)
	for _, s := range servers {
		if flags != nil {
			s.Command = append(s.Command, flags(s)...)
		}
	}
	servers.KillOnCleanup(t)
	_, err = daemons.Start(ctx, servers)
	testutil.OK(t, err)
	return servers
}

func leader(t *testing.T, ctx context.Context, servers daemons.Cluster) *daemons.Server {
	t.Helper()
	l, err := daemons.Leader(ctx, servers)
	testutil.OK(t, err)
	return l
}

// A workload sends continuous reads and writes through the proxy. Reads must never fail. Writes may fail only with an
// unknown outcome.
type workload struct {
	t        *testing.T
	path     string
	stop     atomic.Bool
	wg       sync.WaitGroup
	reads    atomic.Uint64
	unknown  atomic.Uint64
	longest  atomic.Int64
	mu       sync.Mutex
	acked    []string
	settings []client.Option
}

func session(id string) []byte { return []byte("the session " + id) }

func startWorkload(t *testing.T, ctx context.Context, path string) *workload {
	s := &workload{t: t, path: path, settings: []client.Option{client.WithTimeout(testutil.Timeout)}}
	c := s.dial()
	const there = 100
	for i := range there {
		id := fmt.Sprint("there ", i)
		testutil.OK(t, c.Add(ctx, []byte(id), session(id), time.Hour))
	}
	for w := range 6 {
		c := s.dial()
		s.wg.Go(func() {
			for n := w; !s.stop.Load(); n++ {
				s.read(ctx, c, fmt.Sprint("there ", n%there))
				pause()
			}
		})
	}
	for w := range 3 {
		c := s.dial()
		s.wg.Go(func() {
			for n := 0; !s.stop.Load(); n++ {
				s.write(ctx, c, fmt.Sprintf("new %d %d", w, n))
				pause()
			}
		})
	}
	return s
}

func (s *workload) dial() *client.Client {
	c, err := client.Dial("UNIX:"+s.path, s.settings...)
	testutil.OK(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

func (s *workload) took(began time.Time) {
	d := int64(time.Since(began))
	for old := s.longest.Load(); d > old && !s.longest.CompareAndSwap(old, d); old = s.longest.Load() {
	}
}

func (s *workload) read(ctx context.Context, c *client.Client, id string) {
	began := time.Now()
	data, err := c.Get(ctx, []byte(id))
	s.took(began)
	if err != nil || string(data) != string(session(id)) {
		s.t.Errorf("a read failed after %v: %v", time.Since(began), err)
	}
	s.reads.Add(1)
}

func (s *workload) write(ctx context.Context, c *client.Client, id string) {
	began := time.Now()
	err := c.Add(ctx, []byte(id), session(id), time.Hour)
	s.took(began)
	switch err {
	case nil:
		s.mu.Lock()
		s.acked = append(s.acked, id)
		s.mu.Unlock()
	case wire.Disconnected:
		s.unknown.Add(1)
	default:
		s.t.Errorf("a write failed with %v, want success or Disconnected", err)
	}
}

// waitForProgress waits until the workload has completed more than 20 further reads and 20 further writes.
func (s *workload) waitForProgress() {
	s.t.Helper()
	s.mu.Lock()
	acked, reads := len(s.acked), s.reads.Load()
	s.mu.Unlock()
	testutil.Eventually(s.t, "reads and writes", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.acked) > acked+20 && s.reads.Load() > reads+20
	})
}

// A farm is a three-node cluster with a dc_client proxy in front of it.
type farm struct {
	t       *testing.T
	servers daemons.Cluster
	path    string // path of the proxy's Unix socket
	admin   string
	// The field used is the server that the proxy was sending requests to at the latest call of farm.allReady.
	used *daemons.Server
}

func newFarm(t *testing.T, ctx context.Context, flags ...string) *farm {
	t.Helper()
	dir := t.TempDir()
	f := &farm{t: t, servers: newCluster(t, ctx, nil), path: dir + "/c", admin: dir + "/admin"}
	args := []string{"-listen", "UNIX:" + f.path, "-admin", "UNIX:" + f.admin, "-timeout", "60s", "-retry", "200"}
	for _, address := range f.servers.Addresses() {
		args = append(args, "-server", address)
	}
	start(t, append(args, flags...)...)
	testutil.Eventually(t, "the preferred server is active", f.firstChoice)
	return f
}

// allReady reports whether the proxy considers all servers ready. It also records in f.used which server the proxy is
// sending requests to.
func (f *farm) allReady() bool {
	var status struct {
		Servers []struct {
			Name, State string
			Used        bool
		}
	}
	getJSON(f.t, f.admin, "/v1/status", &status)
	n := 0
	for _, s := range status.Servers {
		if s.State == "ready" {
			n++
		}
		for _, server := range f.servers {
			if s.Used && s.Name == server.Listen.String() {
				f.used = server
			}
		}
	}
	return n == len(f.servers)
}

func (f *farm) firstChoice() bool { return f.allReady() && f.used == f.servers[0] }

// TestRollingRestart checks that no request through the proxy fails during a rolling restart of the nodes, or when a
// node leaves the cluster.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	testutil.Large(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	f := newFarm(t, ctx)
	load := startWorkload(t, ctx, f.path)
	load.waitForProgress()
	for _, s := range f.servers {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
		load.waitForProgress()
		testutil.OK(t, s.Start())
		testutil.Eventually(t, "three servers ready", f.allReady)
	}
	f.allReady()
	testutil.OK(t, f.used.Admin().Leave(ctx))
	load.waitForProgress()
	load.stopAndVerify(ctx)
	if n := load.unknown.Load(); n > 0 {
		t.Errorf("%d of %d writes failed with DISCONNECTED, want 0", n, len(load.acked))
	}
}

// TestAllNodesRestart checks that writes of records wait while all nodes stop and start, and that the last node does
// not hold up its own shutdown for requests that cannot complete.
func TestAllNodesRestart(t *testing.T) {
	t.Parallel()
	testutil.Large(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	f := newFarm(t, ctx)
	c, err := client.Dial("UNIX:"+f.path, client.WithTimeout(testutil.Timeout))
	testutil.OK(t, err)
	defer c.Close()
	put := func() error {
		_, err := c.Put(ctx, []byte("login"), wire.Record{Value: []byte("member")}, wire.Condition{})
		return err
	}
	testutil.OK(t, put())

	results := make(chan error, len(f.servers))
	for _, s := range f.servers {
		testutil.OK(t, s.Stop())
		if strings.Contains(s.Log(), "before their requests finished") {
			t.Errorf("%s waited for a request until its shutdown timed out", s.Name)
		}
		go func() { results <- put() }()
	}
	_, err = daemons.Start(ctx, f.servers)
	testutil.OK(t, err)
	for range f.servers {
		testutil.OK(t, <-results)
	}
}

// stopAndVerify stops the workload, and checks that every acknowledged write can be read back.
func (s *workload) stopAndVerify(ctx context.Context) {
	s.stop.Store(true)
	s.wg.Wait()
	c := s.dial()
	for _, id := range s.acked {
		s.read(ctx, c, id)
	}
	s.t.Logf("%d reads, %d writes acknowledged, %d outcomes unknown", s.reads.Load(), len(s.acked), s.unknown.Load())
}

// TestCluster kills, freezes and restarts nodes under load, including the proxy's active server and the leader. It
// checks that reads never fail and that no acknowledged write is lost.
func TestCluster(t *testing.T) {
	t.Parallel()
	testutil.Large(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	f := newFarm(t, ctx)
	load := startWorkload(t, ctx, f.path)
	for _, step := range []struct {
		what string
		who  func() *daemons.Server
		hit  func(*daemons.Server)
	}{
		{"the server in use is killed", func() *daemons.Server { return f.used }, (*daemons.Server).Kill},
		{"the server in use is frozen", func() *daemons.Server { return f.used },
			func(s *daemons.Server) { _ = s.Freeze() }},
		{"the leader is killed", func() *daemons.Server { return leader(t, ctx, f.servers) }, (*daemons.Server).Kill},
		{"the server in use is stopped", func() *daemons.Server { return f.used }, func(s *daemons.Server) {
			if err := s.Stop(); err != nil {
				t.Error(err)
			}
		}},
	} {
		load.waitForProgress()
		load.longest.Store(0)
		before := load.unknown.Load()
		victim := step.who()
		step.hit(victim)
		load.waitForProgress()
		t.Logf("%s: max latency %v, %d write outcomes unknown", step.what, time.Duration(load.longest.Load()),
			load.unknown.Load()-before)
		if victim.Running() {
			testutil.OK(t, victim.Signal(syscall.SIGCONT))
		} else if err := victim.Start(); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "three servers ready", f.allReady)
	}
	load.stopAndVerify(ctx)
}
