package compat

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/client"
)

// TestRecord records a release: what the programs of the commit DISTCACHE_RECORD write, what their names are, and the
// API of its packages.
//
// The clocks of these programs are in the year 2100. Sessions live for a week at most, and the log's time does not go
// back when a directory is opened where the clocks are behind: so the recorded sessions are there for as long as
// anybody opens them before that year. Nothing else is changed in the programs.
func TestRecord(t *testing.T) {
	commit := os.Getenv("DISTCACHE_RECORD")
	if commit == "" {
		t.Skip("make record COMMIT=… records the files, names and API of a release")
	}
	source := sourceOf(t, commit)
	to, err := filepath.Abs(filepath.Join("testdata", commit))
	testutil.OK(t, err)
	testutil.OK(t, os.MkdirAll(to, 0o755))
	lines := func(file string, list []string) {
		testutil.OK(t, os.WriteFile(filepath.Join(to, file), []byte(strings.Join(list, "\n")+"\n"), 0o644))
	}
	lines(apiFile, apiOf(t, source))
	lines(namesFile, namesOf(t, build(t, source, commit), source))
	setClocks(t, source)
	r := recorder{t, build(t, source, commit), to}
	for _, seal := range []string{"plain", "sealed"} {
		for _, log := range []string{"bolt", "wal"} {
			r.recordStandalone(log, seal)
		}
		r.recordCluster(seal)
	}
	r.recordCertificates()
}

// setClocks has the programs of a source tree run in the year 2100.
func setClocks(t *testing.T, source string) {
	ahead := int64(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)) / time.Second)
	for file, change := range map[string][2]string{
		"config.go": {"c.wallClock = time.Now\n",
			"c.wallClock = func() time.Time { return time.Now().Add(%d * time.Second) }\n"},
		"seal.go": {"epoch, time.Now())\n", "epoch, time.Now().Add(%d*time.Second))\n"},
	} {
		path := filepath.Join(source, "raftstore", file)
		b, err := os.ReadFile(path)
		testutil.OK(t, err)
		if !strings.Contains(string(b), change[0]) {
			t.Fatalf("%s does not have %q", path, change[0])
		}
		testutil.OK(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(b), change[0],
			fmt.Sprintf(change[1], ahead))), 0o644))
	}
}

// A recorder fills nodes and packs what they leave when they are killed.
type recorder struct {
	t   *testing.T
	bin string
	to  string // where the archives go
}

// run runs a program in a directory.
func (r recorder) run(dir, program string, args ...string) {
	r.t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

func (r recorder) admin(dir string, args ...string) {
	r.t.Helper()
	r.run(dir, filepath.Join(r.bin, "dc_admin"), args...)
}

func (r recorder) start(servers ...*procs.Server) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testutil.Timeout)
	defer cancel()
	r.t.Cleanup(func() {
		for _, s := range servers {
			s.Kill()
		}
	})
	_, err := procs.Start(ctx, servers)
	testutil.OK(r.t, err)
}

// connect gives a client of a server, which may still start.
func (r recorder) connect(s *procs.Server) *client.Client {
	r.t.Helper()
	var c *client.Client
	testutil.Until(r.t, func() (err error) {
		c, err = client.Dial(s.Listen.String(), client.WithTimeout(testutil.Timeout))
		return err
	})
	r.t.Cleanup(func() { c.Close() })
	return c
}

func (r recorder) config(dir string) procs.Config {
	return procs.Config{Program: []string{filepath.Join(r.bin, "dc_server")}, Dir: dir}
}

// newestLevel waits until a server is at the newest level that it reads, and returns that level. The first release
// reports 0.
func (r recorder) newestLevel(s *procs.Server) int {
	r.t.Helper()
	var st raftstore.Status
	testutil.Until(r.t, func() (err error) {
		if st, err = s.Status(r.t.Context()); err == nil && st.Level != st.ReadsLevel {
			err = fmt.Errorf("%s is at level %d, which is held by %q", s.Name, st.Level, st.LevelHeld)
		}
		return err
	})
	return st.Level
}

// hasKeyspace reports whether a server's release has databases, types and transactions.
func (r recorder) hasKeyspace(s *procs.Server) bool { return r.newestLevel(s) > raftstore.FirstLevel }

// redisFlags returns the flags that make a server listen for Redis clients, and that address.
func (r recorder) redisFlags() (flags []string, address string) {
	r.t.Helper()
	free, err := procs.FreeAddresses(1)
	testutil.OK(r.t, err)
	return []string{"-redis", "IP:" + free[0]}, free[0]
}

// fill writes the rest of the contents through a server, whose Redis front end listens at redis.
func (r recorder) fill(held *contents, s *procs.Server, redis string) {
	r.t.Helper()
	ctx, c := r.t.Context(), r.connect(s)
	testutil.OK(r.t, held.fill(ctx, c))
	if !r.hasKeyspace(s) {
		return
	}
	r.admin(s.Dir, "-connect", "UNIX:admin.sock", "tickets", "create", ticketSet)
	nc, err := net.Dial("tcp", redis)
	testutil.OK(r.t, err)
	defer nc.Close()
	held.Keyspace, err = fillKeyspace(ctx, newRedisConn(nc), c)
	testutil.OK(r.t, err)
}

// key makes a seal key if there is to be one, and gives the flags for it.
func (r recorder) sealFlags(dir, name, seal string) []string {
	flags := []string{"-disk-reserve", "0"}
	if seal == "plain" {
		return flags
	}
	if _, err := os.Stat(filepath.Join(dir, "key")); err != nil {
		r.admin(dir, "seal-key", "key")
	}
	if name != "key" { // the file is replaced while a node runs: each has its own
		testutil.CopyFile(r.t, filepath.Join(dir, "key"), filepath.Join(dir, name))
	}
	return append(flags, "-seal", filepath.Join(dir, name))
}

// one records a node alone, whose log has every kind of operation, and its backup. With a log of kind wal the node has
// been compacted, so that there is a snapshot.
func (r recorder) recordStandalone(log, seal string) {
	ctx, dir := r.t.Context(), r.t.TempDir()
	s, err := procs.NewServer(r.config(dir), "one")
	testutil.OK(r.t, err)
	flags, redis := r.redisFlags()
	s.Flags(slices.Concat(r.sealFlags(dir, "key", seal), flags, []string{"-raft-log", log, "-allow-flush"})...)
	r.start(s)
	c, held, socket := r.connect(s), contents{}, "UNIX:"+filepath.Join(s.Dir, "admin.sock")
	testutil.OK(r.t, held.addInitialSessions(ctx, c))
	r.admin(dir, "-connect", socket, "backup", "first.backup")
	r.admin(dir, "-connect", socket, "flush", "sessions", "-yes")
	r.admin(dir, "-connect", socket, "restore", "first.backup")
	r.fill(&held, s, redis)
	testutil.OK(r.t, held.verify(ctx, c, false))
	testutil.OK(r.t, held.write(filepath.Join(dir, contentsFile)))
	if log == "bolt" {
		r.admin(dir, "-connect", socket, "backup", "one.backup")
	} else {
		r.admin(dir, "-connect", socket, "compact")
	}
	s.Kill()
	r.pack(dir, "one-"+log+"-"+seal, "first.backup", "one.backup")
	if log == "bolt" {
		r.pack(dir, "backup-"+seal, "first.backup", "one")
	}
}

// three records a cluster. The log of n2 is of the other kind, and n3 was away at the end.
func (r recorder) recordCluster(seal string) {
	ctx, dir := r.t.Context(), r.t.TempDir()
	servers, err := procs.NewCluster(r.config(dir), 3)
	testutil.OK(r.t, err)
	var list []string
	for _, s := range servers {
		list = append(list, s.Name+"="+s.Peer)
	}
	redisFlags, redis := r.redisFlags()
	for i, s := range servers {
		flags := append(r.sealFlags(dir, "key-"+s.Name, seal), "-allow-flush", "-cluster", strings.Join(list, ","))
		if i == 1 {
			flags = slices.Concat(flags, redisFlags, []string{"-raft-log", "wal"})
		}
		s.Flags(flags...)
	}
	r.start(servers...)
	held := contents{}
	testutil.OK(r.t, held.addInitialSessions(ctx, r.connect(servers[0])))
	servers[2].Kill()
	r.fill(&held, servers[1], redis)
	testutil.OK(r.t, held.verify(ctx, r.connect(servers[0]), false))
	testutil.OK(r.t, held.write(filepath.Join(dir, contentsFile)))
	for _, s := range servers {
		s.Kill()
	}
	r.pack(dir, "three-"+seal, "key")
}

// certificates records what "dc_admin certs" makes.
func (r recorder) recordCertificates() {
	dir := r.t.TempDir()
	r.admin(dir, "certs", "init", "ca")
	r.admin(dir, "certs", "new", "ca", "node", "n1", "127.0.0.1", "-days", "825")
	r.pack(dir, "certs")
}

// pack packs a directory, but for the files that are named, and those that no node needs.
func (r recorder) pack(dir, name string, without ...string) {
	r.t.Helper()
	sparse := filepath.Join(r.t.TempDir(), "sparse") // tar looks for zeros only in files that have holes
	r.run(dir, "cp", "-r", "--sparse=always", ".", sparse)
	args := []string{"-c", "--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner",
		"--exclude=admin.sock", "--exclude=spare", "--exclude=lock"}
	for _, file := range without {
		args = append(args, "--exclude=./"+file)
	}
	archive := filepath.Join(r.to, name+".tar")
	r.run(sparse, "tar", append(args, "-f", archive, ".")...)
	r.run(sparse, "bzip2", "-9f", archive)
}
