package interop

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testutil"
)

// These tests add to TestFailedBatches the failures that need a fault of their own; see wire/resp/phpredis.go.

// startPHPRedis starts a node and a proxy, and a php-redis script that runs operation.
func startPHPRedis(t *testing.T, operation string) (*testCluster, *batchClient) {
	libraries := batchLibraries()
	l := libraries[slices.IndexFunc(libraries, func(l batchLibrary) bool { return l.name == "php-redis" })]
	needs(t, append(l.needs, l.command[0])...)
	t.Parallel()
	f := newTestCluster(t, 1, 1)
	storeBatchValues(t, f.places[0].redis)
	c := startBatchClient(t, l, operation, f.places[0])
	testutil.OK(t, c.checkReads())
	return f, c
}

// wantException runs the client's operation, and checks that the library throws an exception whose message has want.
func (c *batchClient) wantException(t *testing.T, want string) {
	t.Helper()
	result, err := c.run(c.operation, c.nextKeys())
	testutil.OK(t, err)
	if len(result.Stored) > 0 || !strings.Contains(result.Error, want) {
		t.Errorf("%s stored %v with the error %q, want %q in it", c.operation, result.Stored, result.Error, want)
	}
}

func TestPHPRedisThrowsAtEveryPipelineSize(t *testing.T) {
	f, c := startPHPRedis(t, paddedTransactions)
	f.expectWarnings(symptom.KindRefusedRequests)
	f.admin(t, "limit", strconv.Itoa(redisDB), "-keep", "-max-bytes", "1KiB")
	c.wantException(t, "OOM LIMIT") // The last size is too large.
	testutil.OK(t, c.checkReads())
}

func TestPHPRedisLeavesOversizedTransaction(t *testing.T) {
	f, c := startPHPRedis(t, oversizedTransaction)
	f.expectWarnings(symptom.KindRefusedRequests)
	c.wantException(t, "LIMIT")
	testutil.OK(t, c.checkReads())
}

// TestPHPRedisStopsWaiting checks that a script gets its error before PHP's timeout, after which php-redis would give
// each reply to the next command. The test takes 50 s.
func TestPHPRedisStopsWaiting(t *testing.T) {
	f, c := startPHPRedis(t, luaScript)
	_, err := redisCommandIn(c.redis, c.db, "BLPOP", "jobs", "0.01") // A worker makes the database's scripts wait.
	testutil.OK(t, err)
	f.nodes.Kill()
	c.wantException(t, "no answer from the store")
	f.ensureRunning(t)
	testutil.OK(t, c.checkReads())
	testutil.OK(t, c.checkWorks())
}
