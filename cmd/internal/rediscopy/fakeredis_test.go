package rediscopy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// The tests in this file check what a job concludes from a server's description of itself. The large tests check that
// a real Redis describes itself in that way.

// These constants are fields of INFO, separated by spaces.
const (
	masterInfo  = "mem_allocator:jemalloc redis_mode:standalone role:master maxmemory:0 used_memory:100000000"
	replicaInfo = "role:slave master_link_status:up"
	// With evictingInfo, a server has 1 MiB of free memory, which leaves about 400 KiB for replies.
	evictingInfo = "maxmemory:101048576 maxmemory_policy:volatile-lru db0:keys=3,expires=1,avg_ttl=0"
	fullInfo     = evictingInfo + " maxmemory:100300000"
)

// A fakeRedis is a distcache that describes itself as Redis. A test may change its fields between two operations.
type fakeRedis struct {
	*Conn
	state         string // fields of INFO, which override masterInfo and earlier fields of the same name
	slots         string // the server's hash slots in CLUSTER NODES
	valueBytes    int    // the reply to MEMORY USAGE
	replicaEvicts bool   // whether replica-ignore-maxmemory is "no"

	dumpsInRow, maxDumpsInRow int // consecutive DUMP commands: the latest run, and the longest
}

// start starts a copy of r, and stores three keys in it.
func (r fakeRedis) start(t *testing.T) *fakeRedis {
	r.Conn = replacingCommands(startDistcache(t), r.replace)
	execute(t, r.Conn, "SET login x EX 5000; MSET page1 a page2 b")
	return &r
}

// replace returns the command that makes distcache reply to args like Redis.
func (r *fakeRedis) replace(args []string) []string {
	if args[0] == "DUMP" {
		r.dumpsInRow++
		r.maxDumpsInRow = max(r.maxDumpsInRow, r.dumpsInRow)
		return args
	}
	r.dumpsInRow = 0
	switch args[0] {
	case "INFO":
		return []string{"ECHO", strings.ReplaceAll(masterInfo+" "+r.state, " ", "\r\n")}
	case "CLUSTER":
		return []string{"ECHO", "a1 10.0.0.1:6379@16379 myself,master - 0 0 1 connected " + r.slots + "\n"}
	case "MEMORY":
		return []string{"ECHO", fmt.Sprint(r.valueBytes)}
	case "CONFIG":
		ignores := map[bool]string{false: "yes", true: "no"}[r.replicaEvicts]
		return []string{"EVAL", "return ARGV", "0", "replica-ignore-maxmemory", ignores}
	}
	return args
}

func TestStateOfTheSourceDecidesWhetherItIsRead(t *testing.T) {
	const shard, evicts = "redis_mode:cluster", "could make it evict keys: "
	for name, test := range map[string]struct {
		source  fakeRedis
		isShard bool
		failure string
		warning string
	}{
		"master":            {},
		"Sentinel":          {source: fakeRedis{state: "redis_mode:sentinel"}, failure: "is a Sentinel"},
		"one of two shards": {source: fakeRedis{state: shard, slots: "0-8000"}, failure: "one shard"},
		"the only shard":    {source: fakeRedis{state: shard, slots: "0-16383"}},
		"shard by shard":    {source: fakeRedis{state: shard, slots: "0-8000"}, isShard: true},
		"no shard":          {isShard: true, failure: "leave out -shard"},
		"replica":           {source: fakeRedis{state: replicaInfo}, warning: "the last writes of its master"},
		"stale replica":     {source: fakeRedis{state: "role:slave master_link_status:down"}, failure: "not in sync"},
		"hidden role":       {source: fakeRedis{state: "role:"}, warning: "outdated replica"},
		"hidden limit":      {source: fakeRedis{state: "maxmemory:"}, warning: "hides its maxmemory"},
		"full":              {source: fakeRedis{state: fullInfo}, failure: evicts + "it is at its maxmemory"},
		"full, noeviction":  {source: fakeRedis{state: fullInfo + " maxmemory_policy:noeviction"}},
		"full, no TTLs":     {source: fakeRedis{state: fullInfo + " db0:keys=3,expires=0,avg_ttl=0"}},
		"full replica":      {source: fakeRedis{state: fullInfo + " " + replicaInfo}, warning: "is a replica"},
		"evicting replica": {source: fakeRedis{state: fullInfo + " " + replicaInfo, replicaEvicts: true},
			failure: evicts, warning: "is a replica"},
		"large value": {source: fakeRedis{state: evictingInfo, valueBytes: 1 << 20},
			failure: evicts + "the reply for a value of 1048576 bytes"},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			source := test.source.start(t)
			job := Job{Source: source.Conn, Target: startDistcache(t), Shard: test.isShard}
			warnings := recordWarnings(&job)
			if test.failure == "" {
				expectProblems(t, job.Copy)
				expectProblems(t, job.Compare)
				expectReply(t, job.Target, "SELECT 0; MGET login page1 page2", "[x a b]")
			} else {
				expectError(t, test.failure, job.Copy)
			}
			if wasRead := source.maxDumpsInRow > 0; wasRead != (test.failure == "") {
				t.Errorf("values were read: %t", wasRead)
			}
			expectWarning(t, warnings, test.warning)
		})
	}
}

func TestValuesAreReadInGroupsThatFit(t *testing.T) {
	for valueBytes, want := range map[int]int{100: 3, 200_000: 2, 400_000: 1} {
		testutil.RunBubble(t, fmt.Sprint(valueBytes), func(t *testing.T) {
			source := fakeRedis{state: evictingInfo, valueBytes: valueBytes}.start(t)
			job := Job{Source: source.Conn, Target: startDistcache(t)}
			expectProblems(t, job.Copy)
			expectReply(t, job.Target, "MGET login page1 page2", "[x a b]")
			if source.maxDumpsInRow != want {
				t.Errorf("%d values were read at once, want %d", source.maxDumpsInRow, want)
			}
		})
	}
}

func TestSourceThatChangesDuringTheJobFailsIt(t *testing.T) {
	for state, want := range map[string]string{
		"evicted_keys:7":                     "has evicted 2 keys",
		"role:slave master_link_status:down": "not in sync",
		fullInfo:                             "it is at its maxmemory",
	} {
		testutil.RunBubble(t, want, func(t *testing.T) {
			source := fakeRedis{state: evictingInfo + " evicted_keys:5"}.start(t)
			job := Job{Source: source.Conn, Target: startDistcache(t)}
			testutil.OK(t, job.Check())
			source.state += " " + state
			expectError(t, want, job.Copy, job.Compare)
		})
	}
}

func TestRefusalsOfARestrictedRedisUser(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := fakeRedis{state: evictingInfo}.start(t)
		job := Job{Source: restricted(source.Conn, forbidCommands("MEMORY")), Target: startDistcache(t)}
		expectError(t, "refused MEMORY USAGE", job.Copy)

		job.Source = restricted(source.Conn, forbidCommands("INFO", "HELLO"))
		warnings := recordWarnings(&job)
		testutil.OK(t, job.Check())
		for _, want := range []string{"one shard", "outdated replica", "evict keys"} {
			if strings.Count(warnings.String(), want) != 1 {
				t.Errorf("want one warning with %q, got:\n%s", want, warnings)
			}
		}

		job.Target = restricted(job.Target, forbidCommands("DBSIZE"))
		if err := job.CheckEmpty(); !errors.Is(err, errCommandForbidden) {
			t.Errorf("got %v, want %v", err, errCommandForbidden)
		}
	})
}

func TestCopyToAReplicaOfTheSourceIsRefused(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const id = "master_replid:0123abcd "
		job := Job{Source: fakeRedis{state: id}.start(t).Conn, Target: fakeRedis{state: id + replicaInfo}.start(t).Conn}
		expectError(t, "one is a replica of the other", job.Copy)
	})
}

func TestCommandStatisticsCauseAWarning(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := fakeRedis{state: "cmdstat_set:calls=1 cmdstat_geoadd:calls=1"}.start(t)
		job := Job{Source: source.Conn, Target: startDistcache(t)}
		warnings := recordWarnings(&job)
		expectProblems(t, job.Copy)
		expectWarning(t, warnings, "does not implement: GEOADD.")
	})
}

func TestKeysAreCopiedToAnotherDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		job := Job{Source: startDistcache(t), Target: startDistcache(t), Databases: []int{2}, TargetDatabase: new(3)}
		execute(t, job.Source, "SET other x; SELECT 2; SET login x")
		testutil.OK(t, job.CheckEmpty())
		expectProblems(t, job.Copy)
		expectProblems(t, job.Compare)
		if used, err := job.Target.UsedDatabases(); err != nil || !slices.Equal(used, []int{3}) {
			t.Errorf("the target has keys in the databases %v (%v), want only in 3", used, err)
		}
		if err := job.CheckEmpty(); !errors.Is(err, ErrNotEmpty) {
			t.Errorf("got %v, want %v", err, ErrNotEmpty)
		}
	})
}
