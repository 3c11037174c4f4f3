package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/fronttest"
	redisconn "github.com/distcache/distcache/internal/test/workload"
)

const (
	collectionClients = 16     // concurrent clients, each with its own connection
	fillBatch         = 30_000 // elements per command while a collection is filled
	// minMemorySize is the smallest collection whose memory use stands out from the noise.
	minMemorySize = 500_000
	// quietTime is how long a server must use no CPU time to count as idle.
	quietTime = 300 * time.Millisecond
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

func collectionsFlags(set *config.Set) func(*lab) {
	sizes, commands := []int{100, 10_000, 1_000_000}, uint64(3000)
	numbersFlag(set, &sizes, 4, 10*maxSessions, "sizes",
		"numbers of elements per collection; the default is 100,10000,1000000")
	set.Count(&commands, maxSessions, "commands", "number of commands per round")
	return func(l *lab) {
		for _, size := range sizes {
			t := l.newTable(fmt.Sprintf("Collections of %d elements, on one server", size))
			for _, c := range collectionTypes {
				l.scope(func() { collectionBench{c, t, size, int(commands)}.measure(l) })
			}
		}
	}
}

// A collectionBench measures the commands of one type of collection at one size.
type collectionBench struct {
	collectionType
	table    *comparison
	size     int
	commands int // commands is the number of commands per round.
}

// commandsPerKey returns after how many commands the clients move on to the next collection. No collection then grows
// by more than a quarter.
func (b collectionBench) commandsPerKey() int { return b.size / 4 }

// measure starts a standalone node of each build and Redis, fills them, and measures the commands in turns.
func (b collectionBench) measure(l *lab) {
	systems := append(l.startStandalone(), l.startRedis("--auto-aof-rewrite-percentage", "0")...)
	for _, s := range systems {
		l.logf("filling %s with the type %s, size %d", s.name, b.name, b.size)
		b.fill(s)
	}
	for _, template := range b.measured {
		command, sent := strings.Fields(template)[0], map[*system]int{}
		alternate(l, systems, func(s *system) {
			s.meter(b.table, s.name, command, func() float64 {
				began, first := time.Now(), sent[s]
				l.check(s.send(collectionClients, b.commands, func(i int) []string {
					return expand(template, (first+i)/b.commandsPerKey(), b.size, b.size+first+i)
				}))
				sent[s] += b.commands
				b.table.add(s.name, command+": per second", float64(b.commands)/time.Since(began).Seconds())
				return float64(b.commands)
			})
		})
	}
	for _, s := range systems {
		if b.size >= minMemorySize {
			b.table.add(s.name, b.name+": MiB in all after the commands", float64(l.usageOf(s.servers[0]).Anon>>20))
		}
	}
}

// fill stores as many collections in s as all rounds need. For a large size it records the time that this takes, and
// the growth of the server's anonymous resident memory, which excludes the kernel's cache of the server's files.
func (b collectionBench) fill(s *system) {
	server := s.servers[0]
	s.awaitQuiet()
	empty, began := s.usageOf(server), time.Now()
	keys := (s.rounds*b.commands + b.commandsPerKey() - 1) / b.commandsPerKey()
	batches := (b.size + fillBatch - 1) / fillBatch
	s.check(s.send(1, keys*batches, func(i int) []string {
		words, from := expand(b.add, i/batches, 0, 0), i%batches*fillBatch
		for next := from; next < min(b.size, from+fillBatch); next++ {
			words = append(words, expand(b.element, 0, 0, next)...)
		}
		return words
	}))
	if b.size < minMemorySize {
		return
	}
	b.table.add(s.name, b.name+": fill, s", time.Since(began).Seconds())
	b.table.add(s.name, b.name+": fill, CPU time, s", (s.usageOf(server).CPU - empty.CPU).Seconds())
	// Restart the server, so that the garbage and the caches from filling the collection do not count. The first
	// restart creates more garbage, because it deletes the pages that were replaced during the last minute.
	for range 2 {
		s.check(server.Stop())
		s.check(server.Start())
		s.awaitQuiet()
	}
	b.table.add(s.name, b.name+": bytes of memory per element after a restart",
		float64(s.usageOf(server).Anon-empty.Anon)/float64(keys*b.size))
}

// awaitQuiet waits until the only server of s accepts writes to collections and has finished its startup work.
func (s *system) awaitQuiet() {
	s.awaitWrites()
	for last := time.Duration(-1); s.usageOf(s.servers[0]).CPU != last; s.sleep(quietTime) {
		last = s.usageOf(s.servers[0]).CPU
	}
}

// send sends the commands command(0) to command(n-1) over the given number of concurrent connections.
func (s *system) send(connections, n int, command func(i int) []string) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, connections)
	for c := range connections {
		wg.Go(func() {
			conn, err := redisProtocol.dial(s.producers)
			if err != nil {
				errs[c] = err
				return
			}
			defer conn.Close()
			in := bufio.NewReader(conn)
			for i := int(next.Add(1)) - 1; i < n && errs[c] == nil && s.ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if _, errs[c] = io.WriteString(conn, fronttest.Command(command(i)...)); errs[c] == nil {
					errs[c] = redisconn.DiscardReply(in)
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
