package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// TestClusterWarnsOnlyOfRealProblems runs the commands that "make cluster" suggests, which must leave "dc_admin check"
// silent. It then checks that a node reports what the proxy refuses, until the operator follows the advice.
func TestClusterWarnsOnlyOfRealProblems(t *testing.T) {
	testutil.Large(t)
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_admin", "dc_test")
	testutil.OK(t, err)
	d := &demo{ctx: t.Context(), started: time.Now(), bin: bin, dir: testutil.ShortDir(t)}
	defer d.killAll()
	at, err := freeClusterAddresses()
	testutil.OK(t, err)
	_, err = d.startCluster(at)
	testutil.OK(t, err)
	redis, err := workload.Dial(at.redis, testutil.Timeout)
	testutil.OK(t, err)
	defer redis.Close()
	socket := adminSocket(d.nodes[0])
	awaitCheck := func(lines int, part string) {
		t.Helper()
		testutil.Until(t, func() error {
			out, err := exec.Command(filepath.Join(bin, "dc_admin"), "-connect", socket, "check").CombinedOutput()
			if err != nil || strings.Count(string(out), "\n") != lines || !strings.Contains(string(out), part) {
				return fmt.Errorf("dc_admin check printed %q, and returned %v", out, err)
			}
			return nil
		})
	}

	testutil.OK(t, d.runTool("dc_test", "-connect", at.native, "-ops", "2000", "-workers", "8"))
	_, err = redis.Do("set", "greeting", "hello")
	testutil.OK(t, err)
	awaitCheck(0, "")

	for range 5 {
		redis.Do("flushdb")
	}
	awaitCheck(1, "proxy 127.0.0.1: the Redis command FLUSHDB was refused")
	testutil.OK(t, d.runTool("dc_admin", "-connect", socket, "limit", "0", "-allow-flush"))
	awaitCheck(0, "")
}
