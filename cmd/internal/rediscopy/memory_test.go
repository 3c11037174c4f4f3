package rediscopy

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// startEvictingRedis starts a Redis that has a login and incompressible values of the given number and size. It evicts
// when it needs more than free additional bytes.
func startEvictingRedis(t *testing.T, values, size int, free int64) *Conn {
	c := startRedis(t, "--maxmemory-policy", "volatile-lru")
	execute(t, c, "SET login x EX 5000")
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, size)
	for i := range values {
		_, _ = random.Read(value)
		mustDo(t, c, command{"SET", fmt.Sprint("page", i), string(value)})
	}
	// Redis would free the large request buffer of c at some later time.
	fresh := NewConn(testutil.Dial(t, "unix", c.nc.RemoteAddr().String()), c.name, testutil.Timeout)
	execute(t, fresh, "CLIENT KILL TYPE normal")
	state, err := fresh.info()
	testutil.OK(t, err)
	execute(t, fresh, fmt.Sprint("CONFIG SET maxmemory ", state.number("used_memory")+free))
	return fresh
}

// expectHarmlessCopy checks that a job succeeds, and that both servers then have the login.
func expectHarmlessCopy(t *testing.T, job Job) {
	t.Helper()
	expectProblems(t, job.Copy)
	expectProblems(t, job.Compare)
	expectReply(t, job.Source, "SELECT 0; GET login", "x")
	expectReply(t, job.Target, "SELECT 0; GET login", "x")
}

func TestRedisThatCouldEvictIsNotRead(t *testing.T) {
	testutil.Large(t)
	for name, free := range map[string]int64{"at the limit": 300 << 10, "large value": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			redis := startEvictingRedis(t, 2, 1<<20, free)
			job := Job{Source: redis, Target: startDistcache(t)}
			swapped := Job{Source: job.Target, Target: redis}
			expectError(t, "could make it evict", job.Copy, job.Compare, swapped.Compare)
			if strings.Contains(ask(t, redis, "INFO commandstats"), "cmdstat_dump") {
				t.Error("a value was read")
			}
			execute(t, redis, "CONFIG SET maxmemory-policy noeviction; CONFIG SET maxmemory 1")
			expectHarmlessCopy(t, job)
		})
	}
}

func TestBatchesFitIntoFreeMemory(t *testing.T) {
	testutil.Large(t)
	source := startEvictingRedis(t, 40, 80_000, 1<<20)
	expectHarmlessCopy(t, Job{Source: source, Target: startDistcache(t)})
}

func TestFullRedisWithNothingToEvictIsCopied(t *testing.T) {
	testutil.Large(t)
	source := startEvictingRedis(t, 0, 0, 300<<10)
	execute(t, source, "PERSIST login")
	expectHarmlessCopy(t, Job{Source: source, Target: startDistcache(t)})
}

func TestValuesOfUnknownSizeAreNotRead(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startEvictingRedis(t, 0, 0, 1<<20), Target: startDistcache(t)}
	execute(t, job.Source, "ACL SETUSER default -memory")
	expectError(t, "refused MEMORY USAGE", job.Copy)
}

func TestSourceThatRefusesInfoIsCopiedWithWarnings(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startEvictingRedis(t, 40, 80_000, 1<<20), Target: startDistcache(t)}
	execute(t, job.Source, "ACL SETUSER default -info")
	warnings := recordWarnings(&job)
	expectHarmlessCopy(t, job)
	for _, want := range []string{"evict keys", "outdated replica"} {
		if strings.Count(warnings.String(), want) != 1 {
			t.Errorf("want one warning with %q, got:\n%s", want, warnings)
		}
	}
}

func TestEvictionDuringJobFailsIt(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startEvictingRedis(t, 0, 0, 1<<30), Target: startDistcache(t)}
	testutil.OK(t, job.Check())
	execute(t, job.Source, "CONFIG SET maxmemory 1; CONFIG SET maxmemory 0")
	expectError(t, "has evicted 1 keys", job.Copy, job.Compare)
}
