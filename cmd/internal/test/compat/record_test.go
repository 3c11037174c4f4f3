package compat

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/recorded"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/client"
)

// TestRecord generates the compatibility test data for the release at commit $DISTCACHE_RECORD. It saves the files that
// the release's programs write, and the names that its manual shows.
//
// Cached sessions expire within a week, which would soon make the saved files useless. So the programs are patched to
// run with their clocks in the year 2100. A node's clock for expiry never goes backward, so it stays at 2100 when a
// test opens the files today.
func TestRecord(t *testing.T) {
	commit := os.Getenv("DISTCACHE_RECORD")
	if commit == "" {
		t.Skip("make record COMMIT=… records the files and names of a release")
	}
	source := sourceOf(t, commit)
	to, err := filepath.Abs(filepath.Join("testdata", commit))
	testutil.OK(t, err)
	testutil.OK(t, os.MkdirAll(to, 0o755))
	names := readManual(t, source).shownNames(namesOf(t, build(t, source, commit), source))
	removeRecordedNames(t)
	testutil.OK(t, os.WriteFile(filepath.Join(to, namesFile), []byte(strings.Join(names, "\n")+"\n"), 0o644))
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

// removeRecordedNames deletes the names of the earlier releases. Their data stay.
func removeRecordedNames(t *testing.T) {
	paths, err := filepath.Glob(filepath.Join("testdata", "*", namesFile))
	testutil.OK(t, err)
	for _, path := range paths {
		testutil.OK(t, os.Remove(path))
	}
}

// setClocks patches the source tree so that its programs run with their clocks in the year 2100.
func setClocks(t *testing.T, source string) {
	ahead := int64(time.Until(recorded.Time) / time.Second)
	for file, change := range map[string][2]string{
		"config.go": {"c.wallClock = time.Now\n",
			"c.wallClock = func() time.Time { return time.Now().Add(%d * time.Second) }\n"},
		"offline/sealkey.go": {"epoch, time.Now())\n",
			"epoch, time.Now().Add(%d*time.Second))\n"},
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

// A recorder runs the programs of one release, fills nodes with data, kills the nodes, and archives their files.
type recorder struct {
	t   *testing.T
	bin string
	to  string // the output directory for archives
}

// run runs program in dir, and fails the test if the program fails.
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

func (r recorder) start(servers ...*daemons.Server) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testutil.Timeout)
	defer cancel()
	daemons.Cluster(servers).KillOnCleanup(r.t)
	_, err := daemons.Start(ctx, servers)
	testutil.OK(r.t, err)
}

// connect returns a client of s, retrying while the server starts up.
func (r recorder) connect(s *daemons.Server) *client.Client {
	r.t.Helper()
	var c *client.Client
	testutil.Until(r.t, func() (err error) {
		c, err = client.Dial(s.Listen.String(), client.WithTimeout(testutil.Timeout))
		return err
	})
	r.t.Cleanup(func() { c.Close() })
	return c
}

func (r recorder) config(dir string) daemons.Config {
	return daemons.Config{Program: []string{filepath.Join(r.bin, "dc_server")}, Dir: dir}
}

// newestLevel waits until s reaches the highest cluster format level that it supports, and returns that level. The
// first release reports 0.
func (r recorder) newestLevel(s *daemons.Server) int {
	r.t.Helper()
	var st raftstore.Status
	testutil.Until(r.t, func() (err error) {
		if st, err = s.Status(r.t.Context()); err == nil && st.Level != st.ReadsLevel {
			err = fmt.Errorf("%s is at level %d, held back by %q", s.Name, st.Level, st.LevelHeld)
		}
		return err
	})
	return st.Level
}

// firstLevel is the cluster level of the first release.
const firstLevel = 9

// hasKeyspace reports whether the release that s runs supports Redis databases, data types and transactions.
func (r recorder) hasKeyspace(s *daemons.Server) bool { return r.newestLevel(s) > firstLevel }

// redisFlags returns the flags that make a server listen for Redis clients, and that address.
func (r recorder) redisFlags() (flags []string, address string) {
	r.t.Helper()
	free, err := procs.FreeAddresses(1)
	testutil.OK(r.t, err)
	return []string{"-redis", "IP:" + free[0]}, free[0]
}

// fill writes the test data to server s, and notes in *held what the server must contain afterward. The parameter redis
// is the address of the server's Redis listener.
func (r recorder) fill(held *contents, s *daemons.Server, redis string) {
	r.t.Helper()
	ctx, c := r.t.Context(), r.connect(s)
	testutil.OK(r.t, held.fill(ctx, c))
	if !r.hasKeyspace(s) {
		return
	}
	r.admin(s.Dir, "-connect", "UNIX:admin.sock", "tickets", "create", ticketSet)
	conn := dialRedis(r.t, redis)
	var err error
	held.Keyspace, err = fillKeyspace(ctx, conn, c)
	testutil.OK(r.t, err)
	if r.newestLevel(s) >= wideLevel {
		testutil.OK(r.t, addWide(ctx, conn, c))
	}
}

// dialRedis returns a connection to a Redis listener, which is closed when the test ends.
func dialRedis(t *testing.T, address string) *workload.Conn {
	t.Helper()
	conn, err := workload.Dial(address, testutil.Timeout)
	testutil.OK(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// finish leaves dead items in the state files of the running servers, if their release has tombstones. It then verifies
// the data, sets access rules if the release has them, and writes *held to dir. The parameter redis is the address of a
// Redis listener.
func (r recorder) finish(held *contents, dir string, running daemons.Cluster, redis string) {
	r.t.Helper()
	ctx, c := r.t.Context(), r.connect(running[0])
	if r.newestLevel(running[0]) >= wideLevel {
		r.waitForFlush(running) // An item that dies before it is flushed needs no tombstone.
		testutil.OK(r.t, held.killWide(ctx, dialRedis(r.t, redis), c))
		r.waitForFlush(running)
		// The last write is usually not flushed, so that opening the files includes a replay of the Raft log.
		testutil.OK(r.t, held.add(ctx, c, "last", 32, 100))
	}
	testutil.OK(r.t, held.verify(ctx, c, false))
	if r.newestLevel(running[0]) >= limitsLevel {
		r.limit(held, running[0])
	}
	if r.newestLevel(running[0]) >= accessLevel {
		held.ClusterID = r.clusterID(running[0])
		r.restrict(held, running[0])
	}
	testutil.OK(r.t, held.write(filepath.Join(dir, contentsFile)))
}

// kill kills the servers, and checks that their state files have tombstones if held includes dead items.
func (r recorder) kill(held *contents, servers ...*daemons.Server) {
	r.t.Helper()
	daemons.Cluster(servers).Kill()
	for _, s := range servers {
		if held.Keyspace != nil && held.Keyspace.Paged != nil {
			r.mustHaveTombstones(s)
		}
	}
}

// sealFlags returns dc_server flags for the given encryption mode. Unless seal is "plain", it creates a seal key (the
// key for encryption at rest) in the file dir/name.
func (r recorder) sealFlags(dir, name, seal string) []string {
	flags := []string{"-disk-reserve", "0"}
	if seal == "plain" {
		return flags
	}
	if _, err := os.Stat(filepath.Join(dir, "key")); err != nil {
		r.admin(dir, "seal-key", "key")
	}
	if name != "key" { // a running node rewrites its key file, so each node needs its own copy
		testutil.CopyFile(r.t, filepath.Join(dir, "key"), filepath.Join(dir, name))
	}
	return append(flags, "-seal", filepath.Join(dir, name))
}

// recordStandalone runs a standalone node, sends it every kind of operation, and archives its files as test data for
// later releases. The parameter log selects the Raft log backend. With "bolt", a backup is archived too. With "wal",
// the node is compacted first, so that the archive includes a snapshot.
func (r recorder) recordStandalone(log, seal string) {
	ctx, dir := r.t.Context(), r.t.TempDir()
	s, err := daemons.NewServer(r.config(dir), "one")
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
	if log == "wal" {
		r.admin(dir, "-connect", socket, "compact")
	}
	r.finish(&held, dir, daemons.Cluster{s}, redis)
	if log == "bolt" {
		r.admin(dir, "-connect", socket, "backup", "one.backup")
	}
	r.kill(&held, s)
	r.pack(dir, "one-"+log+"-"+seal, "first.backup", "one.backup")
	if log == "bolt" {
		r.pack(dir, "backup-"+seal, "first.backup", "one")
	}
}

// recordCluster archives a three-node cluster. Node n2 uses the wal log and the others use bolt. Node n3 is killed
// early, so it misses most writes. If the release has cluster IDs, the encrypted cluster is also archived after a
// recovery.
func (r recorder) recordCluster(seal string) {
	ctx, dir := r.t.Context(), r.t.TempDir()
	servers, err := daemons.NewCluster(r.config(dir), 3)
	testutil.OK(r.t, err)
	redisFlags, redis := r.redisFlags()
	for i, s := range servers {
		flags := append(r.sealFlags(dir, "key-"+s.Name, seal), "-allow-flush", "-cluster", servers.Members())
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
	r.finish(&held, dir, servers[:2], redis)
	r.kill(&held, servers[:2]...)
	r.pack(dir, "three-"+seal, "key")
	if held.ClusterID != "" && seal == "sealed" {
		r.recordRecovered(held, dir, seal, servers)
	}
}

// recordCertificates archives a CA and a node certificate created by "dc_admin certs".
func (r recorder) recordCertificates() {
	dir := r.t.TempDir()
	r.admin(dir, "certs", "init", "ca")
	r.admin(dir, "certs", "new", "ca", "node", "n1", "127.0.0.1", "-days", "825")
	r.pack(dir, "certs")
}

// pack archives dir as name.tar.bz2. It leaves out the files listed in the last argument, and three files that hold no
// data: "admin.sock", "lock" and "spare".
func (r recorder) pack(dir, name string, without ...string) {
	r.t.Helper()
	// Archive a sparse copy of dir, because tar skips zeros only in files that already have holes.
	sparse := filepath.Join(r.t.TempDir(), "sparse")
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
