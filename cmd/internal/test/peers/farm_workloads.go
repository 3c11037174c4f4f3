package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/jobqueue"
	redisconn "github.com/distcache/distcache/internal/test/workload"
)

const (
	farmMembers  = 20_000 // farmMembers is the size of the shared sorted set.
	farmSessions = 2000   // farmSessions is the number of sessions in database 1.
	farmBacklog  = 1000   // farmBacklog is the number of BullMQ's waiting jobs.
	farmBatch    = 500    // farmBatch is the number of members or sessions that one command preloads.
)

var farmJob, farmSession = strings.Repeat("x", 200), strings.Repeat("x", 1024)

// A farmWorkload is one table of the subcommand farm.
type farmWorkload struct {
	name, about string
	// prepare stores the workload's initial data in the farms. It returns nil if the workload must be skipped.
	prepare func(farmBench, []*farm) farmLoad
}

var farmWorkloads = []farmWorkload{
	{"counter", "One counter", commandLoad{operation: increment}.prepare},
	{"sidekiq", "Sidekiq's cycle", commandLoad{operation: sidekiqCycle}.prepare},
	{"zadd", "ZADD among 20,000 members", commandLoad{fill: fillIndex, operation: updateIndex}.prepare},
	{"bullmq", "BullMQ", prepareBullMQ},
	{"get", "GET in database 1", commandLoad{db: 1, fill: fillSessions, operation: getSession, readOnly: true}.prepare},
	{"set", "SET in database 1", commandLoad{db: 1, fill: fillSessions, operation: setSession}.prepare},
}

func farmKey(i int) string { return fmt.Sprintf("session:%030d", i) }

func increment(c *plain) error { return c.pipeline([]string{"INCR", "counter"}) }

// updateIndex gives a random member the current time as its score, as an index of sessions does.
func updateIndex(c *plain) error {
	return c.pipeline([]string{"ZADD", "index", fmt.Sprint(time.Now().UnixMicro()), farmKey(rand.IntN(farmMembers))})
}

func getSession(c *plain) error { return c.pipeline([]string{"GET", farmKey(rand.IntN(farmSessions))}) }

func setSession(c *plain) error {
	changed := fmt.Sprintf("%016x%s", rand.Uint64(), farmSession[16:])
	return c.pipeline([]string{"SET", farmKey(rand.IntN(farmSessions)), changed, "EX", "3600"})
}

// sidekiqCycle sends the commands with which Sidekiq enqueues a job and fetches a job.
func sidekiqCycle(c *plain) error {
	err := c.pipeline([]string{"MULTI"}, []string{"SADD", "queues", "q"}, []string{"LPUSH", "q", farmJob},
		[]string{"EXEC"})
	if err != nil {
		return err
	}
	return c.pipeline([]string{"BRPOP", "q", "2"})
}

func fillIndex() (command, pairs []string) {
	for i := range farmMembers {
		pairs = append(pairs, strconv.Itoa(i), farmKey(i))
	}
	return []string{"ZADD", "index"}, pairs
}

func fillSessions() (command, pairs []string) {
	for i := range farmSessions {
		pairs = append(pairs, farmKey(i), farmSession)
	}
	return []string{"MSET"}, pairs
}

// pipeline sends Redis commands together, and reads their replies. An error reply or a null reply is returned as a
// redisconn.ErrorReply, after which the connection remains usable.
func (c *plain) pipeline(commands ...[]string) error {
	c.out = c.out[:0]
	for _, command := range commands {
		c.out = append(c.out, fronttest.Command(command...)...)
	}
	return c.write(func(in *bufio.Reader) (refusal error) {
		for _, command := range commands {
			if start, _ := in.Peek(3); string(start) == "$-1" || string(start) == "*-1" {
				refusal = cmp.Or(refusal, error(redisconn.ErrorReply("null reply to "+command[0])))
			}
			err := redisconn.DiscardReply(in)
			if breaksConnection(err) {
				return err
			}
			refusal = cmp.Or(refusal, err)
		}
		return refusal
	})
}

// breaksConnection reports whether err is an error other than a server's reply.
func breaksConnection(err error) bool {
	return err != nil && !errors.As(err, new(redisconn.ErrorReply))
}

// A commandLoad is a workload in which each client repeats one operation.
type commandLoad struct {
	db int
	// fill, if not nil, returns the command that stores the initial data, and all of its pairs of arguments.
	fill      func() (command, pairs []string)
	readOnly  bool
	operation func(*plain) error
}

func (w commandLoad) prepare(b farmBench, farms []*farm) farmLoad {
	if w.fill != nil {
		command, pairs := w.fill()
		for _, f := range farms {
			b.logf("preloading %s", f.name)
			for batch := range slices.Chunk(pairs, 2*farmBatch) {
				// On a busy machine, a batch can exceed the nodes' default timeout, and the leader can change.
				b.scope(func() {
					b.until(func() error {
						return w.connect(f, f.leaderAt())[0].pipeline(slices.Concat(command, batch))
					})
				})
			}
		}
	}
	return func(f *farm, addresses []string, measure func(func() tally)) error {
		var warmUp tally
		b.scope(func() {
			warmUp = w.run(b.lab, w.connect(f, addresses...), b.duration/warmUpDivisor)
			clients := w.connect(f, addresses...)
			measure(func() tally { return w.run(b.lab, clients, b.duration) })
		})
		return warmUp.err
	}
}

// connect opens a connection to the workload's database at each address. They last until the end of the current scope.
func (w commandLoad) connect(f *farm, addresses ...string) (clients []*plain) {
	for _, at := range addresses {
		conn := f.dial(at, 1)[0]
		_, err := conn.Do("SELECT", strconv.Itoa(w.db))
		f.check(err)
		c := &plain{protocol: f.speaks, conn: conn, in: bufio.NewReader(conn)}
		c.waitsForDisks = c.waitsForDisks && !w.readOnly
		clients = append(clients, c)
	}
	return clients
}

// run lets the clients repeat the operation for the given time. A client stops early if its connection fails.
func (w commandLoad) run(l *lab, clients []*plain, duration time.Duration) (count tally) {
	var mu sync.Mutex
	var running sync.WaitGroup
	began := time.Now()
	for _, c := range clients {
		running.Go(func() {
			for again := true; again; {
				err := w.operation(c)
				mu.Lock()
				if err == nil {
					count.done++
				} else {
					count.failed, count.err = count.failed+1, err
				}
				mu.Unlock()
				again = !breaksConnection(err) && time.Since(began) < duration && l.ctx.Err() == nil
			}
		})
	}
	running.Wait()
	return count
}

// prepareBullMQ fills a queue of the real library in each farm. Each client is a worker with its own connections. The
// first error ends all workers, so a measurement counts at most one failure.
func prepareBullMQ(b farmBench, farms []*farm) farmLoad {
	all := jobqueue.Frameworks()
	bullMQ := all[slices.IndexFunc(all, func(f jobqueue.Framework) bool { return f.Name == "BullMQ" })]
	if !b.install(&bullMQ) {
		return nil
	}
	queues := map[*farm]*jobqueue.Queue{}
	for _, f := range farms {
		at := f.leaderAt()
		queues[f] = &jobqueue.Queue{Framework: bullMQ, Backlog: farmBacklog, WorkersAt: at, OthersAt: at,
			Stderr: b.stderr}
		b.check(queues[f].Fill(b.ctx))
	}
	return func(f *farm, addresses []string, measure func(func() tally)) error {
		queues[f].OneWorkerAt = addresses
		return queues[f].Work(b.ctx, func(workers *jobqueue.Workers) error {
			// Wait for the start and the warm-up. If the workers exit meanwhile, the next Await fails too.
			_, _ = workers.Await(len(addresses), 0)
			_, _ = workers.Await(1, b.duration/warmUpDivisor)
			measure(func() tally {
				done, err := workers.Await(1, b.duration)
				if err != nil {
					return tally{float64(done), 1, err}
				}
				return tally{done: float64(done)}
			})
			return nil
		})
	}
}
