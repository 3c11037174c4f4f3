package rediscopy

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// expectError checks that each of operations stops with an error that contains want.
func expectError(t *testing.T, want string, operations ...func() (Report, error)) {
	t.Helper()
	for _, operation := range operations {
		if _, err := operation(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// freePort returns an unused TCP port of the loopback interface.
func freePort(t *testing.T) string {
	addresses, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	_, port, err := net.SplitHostPort(addresses[0])
	testutil.OK(t, err)
	return port
}

// startShard starts a node of a Redis Cluster that serves a range of slots. It also returns the arguments with which
// CLUSTER MEET reaches the node.
func startShard(t *testing.T, slots string) (*Conn, string) {
	port := freePort(t)
	busPort := freePort(t)
	shard := startRedis(t, "--port", port, "--cluster-enabled", "yes", "--cluster-port", busPort,
		"--cluster-config-file", filepath.Join(t.TempDir(), "nodes.conf"))
	execute(t, shard, "CLUSTER ADDSLOTSRANGE "+slots)
	return shard, "127.0.0.1 " + port + " " + busPort
}

func awaitCluster(t *testing.T, shard *Conn) {
	testutil.Eventually(t, "the cluster is up", func() bool {
		return strings.Contains(execute(t, shard, "CLUSTER INFO").text, "cluster_state:ok")
	})
}

func TestShardIsRefused(t *testing.T) {
	testutil.Large(t)
	shard, _ := startShard(t, "0 8000")
	job := Job{Source: shard, Target: startDistcache(t), Databases: []int{0}}
	expectError(t, "one shard", job.Copy, job.Compare)
	execute(t, shard, "ACL SETUSER default -info -cluster")
	expectError(t, "one shard", job.Copy, job.Compare)
}

func TestClusterIsCopiedShardByShard(t *testing.T) {
	testutil.Large(t)
	first, _ := startShard(t, "0 8000")
	second, address := startShard(t, "8001 16383")
	execute(t, first, "CLUSTER MEET "+address)
	target := startDistcache(t)
	for key, shard := range map[string]*Conn{"b": first, "a": second} {
		awaitCluster(t, shard)
		execute(t, shard, "SET "+key+" x")
		job := Job{Source: shard, Target: target, Shard: true}
		expectProblems(t, job.Copy)
		expectProblems(t, job.Compare)
	}
	expectReply(t, target, "MGET a b", "[x x]")

	execute(t, first, "DEL b")
	job := Job{Source: first, Target: target, Shard: true}
	expectProblems(t, job.Compare, errOnlyInTarget)
}

func TestOnlyShardOfClusterIsCopied(t *testing.T) {
	testutil.Large(t)
	shard, _ := startShard(t, "0 16383")
	awaitCluster(t, shard)
	execute(t, shard, "SET login x")
	roundTrip(t, shard)
}

func TestReplicaWithoutMasterIsRefused(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startRedis(t), Target: startDistcache(t)}
	testutil.OK(t, job.Check())
	_, silentPort, err := net.SplitHostPort(testutil.Listen(t, "tcp").Addr().String())
	testutil.OK(t, err)
	execute(t, job.Source, "REPLICAOF 127.0.0.1 "+silentPort)
	expectError(t, "not in sync", job.Copy, job.Compare)

	later := Job{Source: job.Source, Target: job.Target}
	if err := later.Check(); !errors.Is(err, errStaleReplica) {
		t.Errorf("got %v, want %v", err, errStaleReplica)
	}
}

func TestForbiddenDatabaseIsNamed(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startDistcache(t), Target: startRedis(t)}
	execute(t, job.Target, "ACL SETUSER default -dbsize")
	err := job.CheckEmpty()
	advised, ok := errors.AsType[*config.HintError](err)
	if !ok || !strings.Contains(err.Error(), "database 0") || !strings.Contains(advised.Hint, "-db") {
		t.Errorf("got %v, want an error that names the database, with advice about -db", err)
	}
}
