// Package collections contains only a benchmark. It measures how the cost of a Redis command depends on the size of its
// collection, on a standalone dc_server and on Redis with appendfsync always. "make bench-collections" runs it.
package collections

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
)

const (
	clients    = 16     // concurrent clients, each with its own connection
	rounds     = 3      // measurements per command and size
	operations = 3000   // commands per measurement
	fillBatch  = 30_000 // elements per command while a collection is filled
	// minMemorySize is the smallest collection whose memory use stands out from the noise.
	minMemorySize = 500_000
	// idleTime is how long a server must use no CPU time to count as idle.
	idleTime = 300 * time.Millisecond
)

// A collectionType describes the benchmark of one type of collection. In its commands, KEY stands for the key, OLD for
// a random existing element, NEW for a new element, NEXTSCORE for a score above all others, such as a timestamp, and
// SCORE for a random score among the existing scores.
type collectionType struct {
	name     string
	add      string // add is the command that fills the collection.
	element  string // element holds the arguments of add for one element.
	measured []string
}

var collectionTypes = []collectionType{
	{"hash", "HSET KEY", "NEW NEW", []string{"HSET KEY OLD NEW", "HGET KEY OLD"}},
	{"set", "SADD KEY", "NEW", []string{"SADD KEY NEW", "SISMEMBER KEY OLD"}},
	{"zset", "ZADD KEY", "NEXTSCORE NEW", []string{"ZADD KEY SCORE OLD", "ZRANK KEY OLD"}},
	{"list", "RPUSH KEY", "NEW", []string{"LPUSH KEY NEW", "LPOP KEY"}},
	{"stream", "EVAL STREAMSCRIPT 1 KEY", "NEW",
		[]string{"XADD KEY * f NEW", "XREADGROUP GROUP g c COUNT 1 STREAMS KEY >"}},
}

// streamScript appends its arguments to a stream, and creates the consumer group g if it does not exist.
const streamScript = `redis.pcall('XGROUP', 'CREATE', KEYS[1], 'g', 0, 'MKSTREAM')
	for _, value in ipairs(ARGV) do redis.call('XADD', KEYS[1], '*', 'f', value) end`

// expand returns the words of a command template. size is the number of existing elements, and next is the number of
// the new element. An element has 16 bytes.
func expand(template string, key, size, next int) []string {
	words := strings.Fields(template)
	for i, word := range words {
		switch word {
		case "KEY":
			words[i] = fmt.Sprint("key", key)
		case "OLD":
			words[i] = fmt.Sprintf("e%015d", rand.IntN(size))
		case "NEW":
			words[i] = fmt.Sprintf("e%015d", next)
		case "NEXTSCORE":
			words[i] = strconv.Itoa(1000 * next)
		case "SCORE":
			words[i] = strconv.Itoa(rand.IntN(1000 * size))
		case "STREAMSCRIPT":
			words[i] = streamScript
		}
	}
	return words
}

// TestCosts prints the throughput and the server's CPU time for each command and collection size, as the median and the
// range of several rounds. For large sizes it also prints the growth of the server's anonymous resident memory per
// element. That excludes the kernel's cache of the server's files.
func TestCosts(t *testing.T) {
	sizes := os.Getenv("DISTCACHE_COLLECTIONS")
	if sizes == "" {
		t.Skip("run \"make bench-collections\" to enable this benchmark")
	}
	bin, err := testutil.Programs(t.TempDir(), "dc_server")
	testutil.OK(t, err)
	for _, c := range collectionTypes {
		for text := range strings.SplitSeq(sizes, ",") {
			size, err := strconv.Atoi(text)
			if err != nil || size < 4 {
				t.Fatalf("invalid size %q: want a number of at least 4", text)
			}
			for _, name := range []string{"distcache", "redis"} {
				t.Run(fmt.Sprint(c.name, "/", size, "/", name), func(t *testing.T) {
					newServer(t, name, bin).benchmark(c, size)
				})
			}
		}
	}
}

// A server is a dc_server or a Redis server with its own data directory.
type server struct {
	procs.Process
	t       *testing.T
	address string
}

func newServer(t *testing.T, name, bin string) *server {
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	s := &server{t: t, address: free[0]}
	s.Name, s.Command = name, []string{filepath.Join(bin, "dc_server"), "-data", filepath.Join(t.TempDir(), "data"),
		"-redis", "IP:" + s.address, "-timeout", "1m"}
	if name == "redis" {
		if _, err := exec.LookPath("redis-server"); err != nil {
			t.Skip("redis-server is missing")
		}
		host, port, _ := net.SplitHostPort(s.address)
		s.Command = []string{"redis-server", "--bind", host, "--port", port, "--dir", t.TempDir(), "--save", "",
			"--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"}
	}
	s.KillOnCleanup(t)
	s.start()
	return s
}

// start starts the server, and waits until it accepts writes to collections and has finished its startup work.
func (s *server) start() {
	testutil.OK(s.t, s.Start())
	testutil.Until(s.t, func() error {
		return s.send(1, 1, func(int) []string { return []string{"HSET", "ready", "a", "1"} })
	})
	for last := time.Duration(-1); s.usage().CPU != last; time.Sleep(idleTime) {
		last = s.usage().CPU
	}
}

func (s *server) usage() procs.Usage {
	u, err := s.Usage()
	testutil.OK(s.t, err)
	return u
}

// benchmark fills collections of type c with size elements each, and measures the type's commands. The clients move on
// to the next collection after size/4 commands, so that no collection grows by more than a quarter.
func (s *server) benchmark(c collectionType, size int) {
	perKey, empty, began := size/4, s.usage(), time.Now()
	keys, batches := (rounds*operations+perKey-1)/perKey, (size+fillBatch-1)/fillBatch
	testutil.OK(s.t, s.send(1, keys*batches, func(i int) []string {
		words, from := expand(c.add, i/batches, 0, 0), i%batches*fillBatch
		for next := from; next < min(size, from+fillBatch); next++ {
			words = append(words, expand(c.element, 0, 0, next)...)
		}
		return words
	}))
	report := func(name, format string, args ...any) {
		fmt.Printf("%-10s %8d %-9s %s\n", name, size, s.Name, fmt.Sprintf(format, args...))
	}
	if size >= minMemorySize {
		report(c.name, "filled in %.1f s with %.1f s of CPU time", time.Since(began).Seconds(),
			(s.usage().CPU - empty.CPU).Seconds())
		// Restart the server, so that the garbage and the caches from filling the collection do not count. The
		// first restart creates more garbage, because it deletes the pages that were replaced during the last minute.
		for range 2 {
			testutil.OK(s.t, s.Stop())
			s.start()
		}
		report(c.name, "%.1f bytes of memory per element after a restart",
			float64(s.usage().Anon-empty.Anon)/float64(keys*size))
	}
	for _, template := range c.measured {
		var rates, costs []float64
		for round := range rounds {
			before, began := s.usage(), time.Now()
			testutil.OK(s.t, s.send(clients, operations, func(i int) []string {
				i += round * operations
				return expand(template, i/perKey, size, size+i)
			}))
			rates = append(rates, operations/time.Since(began).Seconds())
			costs = append(costs, float64((s.usage().CPU-before.CPU).Microseconds())/operations)
		}
		report(strings.Fields(template)[0], "%-24s per second, %-18s µs of CPU time each", medianAndRange(rates),
			medianAndRange(costs))
	}
	if size >= minMemorySize {
		report(c.name, "%d MiB of memory in all after the commands, with caches and garbage", s.usage().Anon>>20)
	}
}

// medianAndRange formats samples as "median (minimum-maximum)".
func medianAndRange(samples []float64) string {
	slices.Sort(samples)
	return fmt.Sprintf("%.0f (%.0f-%.0f)", samples[len(samples)/2], samples[0], samples[len(samples)-1])
}

// send sends the commands command(0) to command(n-1) over the given number of concurrent connections.
func (s *server) send(connections, n int, command func(i int) []string) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, connections)
	for c := range connections {
		wg.Go(func() {
			conn, err := net.Dial("tcp", s.address)
			if err != nil {
				errs[c] = err
				return
			}
			defer conn.Close()
			in := bufio.NewReader(conn)
			for i := int(next.Add(1)) - 1; i < n && errs[c] == nil; i = int(next.Add(1)) - 1 {
				if _, errs[c] = io.WriteString(conn, fronttest.Command(command(i)...)); errs[c] == nil {
					errs[c] = workload.DiscardReply(in)
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
