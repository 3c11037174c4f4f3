package rediscopy

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// fill stores one collection of each type, with the given number and size of elements.
func fill(t *testing.T, c *Conn, elements, size int) {
	var commands []command
	for i := range elements {
		number := strconv.Itoa(i + 1)
		value := number + "\x00\r\n\xff" + strings.Repeat("x", size)
		commands = append(commands,
			command{"RPUSH", "list", value},
			command{"SADD", "set", value},
			command{"HSET", "hash", number, value},
			command{"ZADD", "sorted", fmt.Sprint(float64(i) / 10), value},
			command{"XADD", "stream", "1-" + number, "job", value})
	}
	mustDo(t, c, commands...)
	execute(t, c, `ZADD sorted inf top -inf bottom; EXPIRE list 5000;
		XGROUP CREATE stream workers 0; XGROUP CREATECONSUMER stream workers idle;
		XREADGROUP GROUP workers busy COUNT 300 STREAMS stream >; XCLAIM stream workers other 0 1-2;
		XADD stream 99999-1 job deleted; XDEL stream 99999-1`)
}

// roundTrip copies the data of a Redis server to distcache, and from there to a new Redis server, which it returns.
// Redis' own digest of all databases checks the result independently of Compare.
func roundTrip(t *testing.T, original *Conn) *Conn {
	ours := startDistcache(t)
	final := startRedis(t)
	for _, job := range []*Job{{Source: original, Target: ours}, {Source: ours, Target: final}} {
		expectProblems(t, job.Copy)
		expectProblems(t, job.Compare)
	}
	expectSameReply(t, original, final, "DEBUG DIGEST")
	return final
}

func expectSameReply(t *testing.T, original, copied *Conn, script string) {
	t.Helper()
	expectReply(t, copied, script, ask(t, original, script))
}

func TestCopyKeepsAllDatabasesAndTypes(t *testing.T) {
	testutil.Large(t)
	original := startRedis(t)
	fill(t, original, 5, 10)
	execute(t, original, `SELECT 15; DEBUG POPULATE 600; SET login x EX 5000; SET distant x EX 999999999999;
		PFADD visitors a b; XGROUP CREATE empty workers $ MKSTREAM`)
	mustDo(t, original,
		command{"MSET", "", "empty key", "a\nb \x00\xff\"", "binary key", "empty value", ""},
		command{"FUNCTION", "LOAD", library})
	final := roundTrip(t, original)
	expectSameReply(t, original, final, "FCALL greet 0")
	ttl, err := strconv.Atoi(execute(t, final, "SELECT 15; TTL login").text)
	if err != nil || ttl < 4000 || ttl > 6000 {
		t.Errorf("a TTL of 5000 became %d (%v)", ttl, err)
	}
}

func TestCopyKeepsLargeCollections(t *testing.T) {
	testutil.Large(t)
	original := startRedis(t)
	fill(t, original, 600, 8000)
	for range 40 { // distcache can neither dump this list nor return it in one page.
		mustDo(t, original, command{"RPUSH", "wide", strings.Repeat("x", 1<<20)})
	}
	final := roundTrip(t, original)
	expectSameReply(t, original, final, "SELECT 0; XINFO GROUPS stream")
	expectSameReply(t, original, final, "XPENDING stream workers")
	expectSameReply(t, original, final, "XADD stream 99999-* job next")
}

// TestCopyInPages takes the path of large collections with small ones that span several pages.
func TestCopyInPages(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		job := Job{Source: startDistcache(t), Target: startDistcache(t)}
		fill(t, job.Source, 2*batchSize+1, 1)
		for _, key := range []string{"list", "set", "hash", "sorted", "stream"} {
			testutil.OK(t, job.copyLarge(dump{key: key}))
		}
		fields := ""
		for i := range 2*batchSize + 1 {
			fields += fmt.Sprint(" ", i+1)
		}
		for _, read := range []string{
			"DBSIZE", "LRANGE list 0 -1", "SORT set ALPHA", "HLEN hash", "HMGET hash" + fields,
			"ZRANGE sorted 0 -1 WITHSCORES", "XRANGE stream - +", "XINFO GROUPS stream", "XPENDING stream workers",
			"XADD stream 99999-* job next",
		} {
			expectSameReply(t, job.Source, job.Target, read)
		}
	})
}

func TestCopyDiscardsWhatAnInterruptedCopyLeft(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		job := Job{Source: startDistcache(t), Target: startDistcache(t)}
		half := strings.Repeat("x", maxRestoreBytes/2)
		mustDo(t, job.Source, command{"RPUSH", "queue", half, half, "last"}, command{"EXPIRE", "queue", "5000"})
		mustDo(t, job.Target, command{"RPUSH", partialKey, "leftover"})
		expectProblems(t, job.Copy)
		expectSameReply(t, job.Source, job.Target, "LRANGE queue 0 -1")
		expectReply(t, job.Target, "KEYS *", "[queue]")
		expectReply(t, job.Target, "PERSIST queue", "1")
	})
}

func TestCopyReportsWhatDoesNotFit(t *testing.T) {
	testutil.Large(t)
	huge := strings.Repeat("x", 5<<20)
	for name, write := range map[string]command{
		"key":     {"SET", huge[:5000], "x"},
		"string":  {"SET", "page", huge},
		"element": {"RPUSH", "queue", "small", huge},
	} {
		t.Run(name, func(t *testing.T) {
			job := Job{Source: startRedis(t), Target: startDistcache(t)}
			mustDo(t, job.Source, write, command{"SET", "login", "x"})
			expectProblems(t, job.Copy, "LIMIT")
			if keys := execute(t, job.Target, "KEYS *"); len(keys.items) != 1 || keys.item(0).text != "login" {
				t.Errorf("the target has %d keys, want only the login", len(keys.items))
			}
		})
	}
}

func TestCopyFailsForDatabaseThatTargetLacks(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startRedis(t), Target: startDistcache(t)}
	execute(t, job.Source, "SELECT 64; SET login x")
	if _, err := job.Copy(); err == nil || !strings.Contains(err.Error(), "database 64") {
		t.Errorf("got %v, want an error about database 64", err)
	}
}

func TestCopyChangesTheDatabaseNumber(t *testing.T) {
	testutil.Large(t)
	original := startRedis(t)
	execute(t, original, "SET other x; SELECT 17; SET login alice EX 5000")
	fill(t, original, 5, 10)
	ours := startDistcache(t)
	execute(t, ours, "SET login bob")
	final := startRedis(t)
	execute(t, final, "SET other x")
	there := Job{Source: original, Target: ours, Databases: []int{17}, TargetDatabase: new(3)}
	back := Job{Source: ours, Target: final, Databases: []int{3}, TargetDatabase: new(17)}
	for _, job := range []*Job{&there, &back} {
		testutil.OK(t, job.CheckEmpty())
		expectProblems(t, job.Copy)
		expectProblems(t, job.Compare)
	}
	expectSameReply(t, original, final, "DEBUG DIGEST")
	expectReply(t, ours, "SELECT 0; MGET login", "[bob]")

	execute(t, ours, "SELECT 3; RENAME login extra")
	expectProblems(t, there.Compare, errMissing, errOnlyInTarget)
}
