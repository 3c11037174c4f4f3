package interop

import (
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/symptom"
)

// memcachedDB and redisDB are the databases of the libraries in TestFailedBatches. memcached clients always use
// database 0. A Redis client that falls back to database 0 reads the wrong values.
const memcachedDB, redisDB = 0, 1

// A batchLibrary is a client library that TestFailedBatches runs, with a script from testdata/batches.
type batchLibrary struct {
	framework
	db         int
	operations []string // the batch operations that the script has; see batch_client_test.go
}

func goBatches() string { return filepath.Join(scratch, "batches") }

// batchLibraries returns the libraries, with default settings apart from the timeouts that the manual prescribes.
func batchLibraries() []batchLibrary {
	const doc = "/usr/share/doc/"
	file := func(name string) string { return filepath.Join("testdata", "batches", name) }
	python := func(pkg string) framework {
		return framework{command: []string{"/usr/bin/python3", file("client.py")}, needs: []string{doc + pkg}}
	}
	ruby := func(pkg string) framework {
		return framework{command: []string{"/usr/bin/ruby", file("client.rb")}, needs: []string{doc + pkg}}
	}
	php := func(needs ...string) framework {
		return framework{needs: needs, command: []string{"php", "-d", "display_errors=stderr", file("client.php")}}
	}
	node := func(module string) framework {
		return framework{command: []string{"node", file("client.js")}, needs: []string{"npm"},
			modules: []string{module}}
	}
	goProgram := framework{command: []string{goBatches()}}
	library := func(name string, script framework, db int, operations ...string) batchLibrary {
		script.name = name
		return batchLibrary{script, db, operations}
	}
	const predis, phpRedis = "/usr/share/php/Predis", doc + "php-redis"
	laravel := php("/usr/share/php/Illuminate/Redis", predis, phpRedis)
	return []batchLibrary{
		library("dalli", ruby("ruby-dalli"), memcachedDB, multiGet, quietSets, readsAfterQuietSet, quietConnect),
		library("pymemcache", python("python3-pymemcache"), memcachedDB, multiGet, multiSet),
		library("php-memcached-text", php(doc+"php-memcached"), memcachedDB, multiGet, multiSet),
		library("php-memcached-binary", php(doc+"php-memcached"), memcachedDB, multiGet, multiSet, checkedGet),
		library("gomemcache", goProgram, memcachedDB, multiGet),

		library("laravel-phpredis", laravel, redisDB, multiSet, enqueue),
		library("laravel-predis", laravel, redisDB, multiSet, enqueue),
		library("php-redis", php(phpRedis), redisDB, multiGet, pipeline, luaScript, transaction, pipelinedTransaction,
			scan),
		library("predis", php(predis), redisDB, multiGet, pipeline, transaction, pipelinedTransaction),
		library("redis-py", python("python3-redis"), redisDB, multiGet, pipeline, transaction),
		library("redis-rb", ruby("ruby-redis"), redisDB, multiGet, pipeline, transaction),
		library("ioredis", node("ioredis@6.2.0"), redisDB, multiGet, pipeline, transaction),
		library("node-redis", node("redis@6.4.0"), redisDB, multiGet, pipeline, transaction),
		library("go-redis", goProgram, redisDB, multiGet, pipeline, transaction),
		library("rueidis", goProgram, redisDB, multiGet, pipeline, transaction),
	}
}

// TestFailedBatches checks that client libraries keep their place in the replies when a batch operation fails. Each
// operation of each library has its own long-lived connection to a proxy. The operation runs during each fault, and
// must not report a false success. Afterwards, every read must return its own value, and the operation must work.
//
// The test does not run in parallel with other tests, because starting the scripts keeps all CPUs busy.
func TestFailedBatches(t *testing.T) {
	needs(t)
	f := newTestCluster(t, 3, 1, "-timeout", "5s")
	f.expectWarnings(symptom.KindRefusedRequests) // The full databases refuse writes.
	storeBatchValues(t, f.places[0].redis)
	var clients []*batchClient
	for _, l := range batchLibraries() {
		t.Run(l.name+" is installed", func(t2 *testing.T) {
			needs(t2, append(l.needs, l.command[0])...)
			l.installModules(t, t2)
			for _, operation := range l.operations {
				clients = append(clients, startBatchClient(t, l, operation, f.places[0]))
			}
		})
	}
	forEachClient := func(t *testing.T, check func(*batchClient) error) {
		var all sync.WaitGroup
		for _, c := range clients {
			all.Go(func() {
				if err := check(c); err != nil {
					t.Errorf("%s: %v", c.name, err)
				}
			})
		}
		all.Wait()
	}
	forEachClient(t, (*batchClient).checkReads) // Let all scripts start and connect before any batch must succeed.
	forEachClient(t, (*batchClient).checkWorks)
	if t.Failed() {
		return
	}

	for _, fault := range []struct {
		name  string
		begin func(t *testing.T) (end func())
	}{
		{"all nodes killed", func(t *testing.T) func() {
			f.nodes.Kill()
			return func() { f.ensureRunning(t) }
		}},
		{"all nodes frozen", func(t *testing.T) func() {
			thaw := freeze(t, &f.nodes[0].Process, &f.nodes[1].Process, &f.nodes[2].Process)
			return func() {
				thaw()
				f.ensureRunning(t)
			}
		}},
		{"full database", func(t *testing.T) func() {
			databases := []string{strconv.Itoa(memcachedDB), strconv.Itoa(redisDB)}
			for _, db := range databases {
				f.admin(t, "limit", db, "-keep", "-max-bytes", "1KiB") // less than it already holds
			}
			return func() {
				for _, db := range databases {
					f.admin(t, "limit", "remove", db)
				}
			}
		}},
	} {
		t.Run(fault.name, func(t *testing.T) {
			end := fault.begin(t)
			forEachClient(t, (*batchClient).runInFault)
			end()
			forEachClient(t, (*batchClient).checkNothingSucceeded)
			forEachClient(t, (*batchClient).checkReads)
			forEachClient(t, (*batchClient).checkWorks)
		})
	}
}
