package resp_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// serveInBubble starts a server for store s inside a testing/synctest bubble, and returns a function that connects to
// it.
func serveInBubble(t *testing.T, s store.Records) (dial func() fronttest.Client) {
	srv, err := resp.New(resp.Config{Store: s, AllowFlush: true})
	testutil.OK(t, err)
	return fronttest.Host(t, srv)
}

// TestPipelineTakesEffectInOrder checks that later commands of a connection do not overtake a slow write, even if they
// use other keys.
func TestPipelineTakesEffectInOrder(t *testing.T) {
	const release = "return redis.call('DEL', KEYS[1])"
	for _, second := range []string{command("PEXPIRE", "lock", "0"), command("EVAL", release, "1", "lock")} {
		testutil.RunBubble(t, strings.Fields(second)[2], func(t *testing.T) {
			s := fronttest.NewRemote(t)
			c, observer := serveInBubble(t, s)(), serveInBubble(t, s.Keyspace)()
			c.Send("SET lock 1\r\n")
			c.Want("+OK\r\n")
			slow := make(chan struct{}, 1)
			slow <- struct{}{}
			s.Before = func(write bool) error {
				if write && len(slow) > 0 {
					<-slow
					time.Sleep(time.Second)
				}
				return nil
			}
			c.Send("SET session new\r\n")
			synctest.Sleep(time.Second / 4)
			c.Send(second)
			synctest.Sleep(time.Second / 4)
			observer.Send("MGET lock session\r\n")
			observer.Want("*2\r\n$1\r\n1\r\n$-1\r\n")
			c.Want("+OK\r\n:1\r\n")
		})
	}
}

func TestPipelineSharesRequests(t *testing.T) {
	for format, want := range map[string]int64{"SET k%d v": 1, "SET k %d": 1, "GET k%d": 1, "INCRBY k %d": 2} {
		testutil.RunBubble(t, format, func(t *testing.T) {
			s := fronttest.NewRemote(t)
			c := serveInBubble(t, s)()
			var pipeline string
			for i := range 100 {
				pipeline += fmt.Sprintf(format+"\r\n", i)
			}
			c.Send(pipeline + "QUIT\r\n")
			if got := c.Rest(); strings.Count(got, "\n") != 101 || s.Requests.Load() != want {
				t.Errorf("%d requests to the store, want %d; responses: %q", s.Requests.Load(), want, got)
			}
		})
	}
}

// TestNothingOvertakesAWriteInDoubt checks that if the outcome of a write is unknown, the later commands in its
// pipeline are not executed. Otherwise the write could take effect after them.
func TestNothingOvertakesAWriteInDoubt(t *testing.T) {
	for _, write := range []struct{ send, want, later string }{
		{"SET session new\r\n", "", notExecuted},
		{"MULTI\r\nSET session new\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n", notExecuted},
		{"BRPOP jobs 0\r\n", "", loading},
	} {
		testutil.RunBubble(t, strings.Fields(write.send)[0], func(t *testing.T) {
			s := fronttest.NewRemote(t)
			c := serveInBubble(t, s)()
			c.Send("RPUSH jobs j\r\n")
			c.Want(":1\r\n")
			var failed atomic.Bool
			s.Before = func(write bool) error {
				if !write || failed.Swap(true) {
					return nil
				}
				time.Sleep(time.Second)
				return wire.Disconnected
			}
			c.Send(write.send)
			synctest.Wait()
			c.Send("SET done 1\r\nINCR done\r\n")
			c.Want(write.want + outcomeUnknown + write.later + write.later)
			c.Send("GET done\r\n")
			c.Want("$-1\r\n")
		})
	}
}

// TestCommandAfterTimeoutIsExecuted checks that a write that has timed out, and is still running, fails only the
// commands that the client sent before it got the timeout reply.
func TestCommandAfterTimeoutIsExecuted(t *testing.T) {
	for _, pipelined := range []int{0, 2} {
		testutil.RunBubble(t, fmt.Sprint(pipelined, " pipelined"), func(t *testing.T) {
			s, release := fronttest.NewRemote(t), make(chan struct{})
			defer close(release)
			s.Before = func(bool) error {
				if s.Requests.Load() > 1 {
					return nil
				}
				<-release
				return wire.Disconnected
			}
			c := serveInBubble(t, s)()
			c.Send("INCR slow\r\n")
			synctest.Wait()
			c.Send(strings.Repeat("INCR n\r\n", pipelined) + "PING\r\n")
			c.Want(outcomeUnknown + strings.Repeat(notExecuted, pipelined) + "+PONG\r\n")
			c.Send("INCR n\r\n")
			synctest.Wait()
			release <- struct{}{}
			c.Want(":1\r\n")
		})
	}
}

// TestPipelineRepliesLikeSingleCommands checks that a random pipeline gets the same replies as its commands executed
// one at a time, even if the store rejects shared commits or reports conflicts.
func TestPipelineRepliesLikeSingleCommands(t *testing.T) {
	// A pipeline must stay below 4 MiB. With more input behind a BLPOP, scheduling decides which BLPOPs are unblocked.
	const maxBigValues = 9
	big := strings.Repeat("x", 400<<10)
	formats := []string{"SET K V", "SET K V NX", "SET K V XX GET", "SET K 7", "GET K", "DEL K", "DEL K K", "INCR K",
		"APPEND K V", "MGET K K", "MSET K V K V", "RPUSH K V", "LPOP K", "LRANGE K 0 -1", "RENAME K K", "TYPE K",
		"EXISTS K K", "PERSIST K", "SELECT 0", "SELECT 1", "DBSIZE", "PING", "SET K BIG", "FLUSHDB", "BLPOP K 0.01",
		"EVAL redis.call('incr',KEYS[1])return(redis.call('get','a')) 1 K", "EVAL return(redis.call('dbsize')) 0"}
	for seed := range uint64(testutil.Times(3, 100)) {
		testutil.RunBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			var pipeline strings.Builder
			bigValues := 0
			for range 300 {
				args := strings.Fields(formats[rng.IntN(len(formats))])
				for i, arg := range args {
					switch arg {
					case "K":
						args[i] = string(rune('a' + rng.IntN(4)))
					case "V":
						args[i] = fmt.Sprint(rng.IntN(100))
					case "BIG":
						if bigValues < maxBigValues {
							args[i] = big
							bigValues++
						}
					}
				}
				pipeline.WriteString(command(args...))
			}
			run := func(s store.Records) string {
				c := serveInBubble(t, s)()
				go c.Write([]byte(pipeline.String() + "QUIT\r\n"))
				return c.Rest()
			}
			remote := fronttest.NewRemote(t)
			if refusal := []error{nil, store.ErrFull, wire.OtherVersion}[seed%3]; refusal != nil {
				remote.Keyspace = &refusesGroups{Keyspace: remote.Keyspace, err: refusal}
			}
			got, want := run(remote), run(fronttest.NewRemote(t).Keyspace)
			for i := range max(len(got), len(want)) {
				if i >= min(len(got), len(want)) || got[i] != want[i] {
					t.Fatalf("at byte %d: got %.60q, want %.60q", i, got[i:], want[i:])
				}
			}
		})
	}
}

// refusesGroups is a store that fails every second large commit with err. A commit is large if it has more than three
// parts, which in this test means that several commands share it.
type refusesGroups struct {
	store.Keyspace
	err   error
	calls int
}

func (s *refusesGroups) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if s.calls++; len(parts) > 3 && s.calls%2 == 0 {
		return 0, s.err
	}
	return s.Keyspace.Commit(ctx, parts)
}

// TestDisconnectedClientTakesNoItem checks that a client that disconnects during BRPOP pops no element, whatever it has
// pipelined after the BRPOP.
func TestDisconnectedClientTakesNoItem(t *testing.T) {
	for name, behind := range map[string]string{
		"nothing": "", "a command": "PING\r\n", "half a command": "*1\r\n", "another pop": "RPOP jobs\r\n",
		"many commands": strings.Repeat("PING\r\n", 100_000),
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			dial := serveInBubble(t, fronttest.NewRemote(t))
			worker, producer := dial(), dial()
			worker.Send("BRPOP jobs 0\r\n" + behind)
			synctest.Sleep(time.Second)
			worker.Close()
			producer.Send("LPUSH jobs job\r\n")
			producer.Want(":1\r\n")
			synctest.Sleep(time.Second)
			producer.Send("LLEN jobs\r\n")
			producer.Want(":1\r\n")
		})
	}
	testutil.RunBubble(t, "during the read", func(t *testing.T) {
		s := fronttest.NewRemote(t)
		s.Before = func(bool) error { time.Sleep(time.Second); return nil }
		worker, producer := serveInBubble(t, s)(), serveInBubble(t, s.Keyspace)()
		worker.Send("BRPOP jobs 0\r\n")
		synctest.Sleep(time.Second / 2)
		worker.Close()
		producer.Send("LPUSH jobs job\r\n")
		synctest.Sleep(5 * time.Second)
		producer.Send("LLEN jobs\r\n")
		producer.Want(":1\r\n:1\r\n")
	})
}

// TestCommandsBehindABlockingCommand checks that commands pipelined after BRPOP run only when it has finished, and that
// BRPOP is unblocked with an error if they overflow the input buffer.
func TestCommandsBehindABlockingCommand(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dial := serveInBubble(t, fronttest.NewRemote(t))
		worker, producer := dial(), dial()
		worker.Send("BRPOP jobs 0\r\nSET done 1\r\n")
		synctest.Sleep(10 * time.Second)
		producer.Send("GET done\r\nLPUSH jobs job\r\n")
		producer.Want("$-1\r\n:1\r\n")
		worker.Want("*2\r\n$4\r\njobs\r\n$3\r\njob\r\n+OK\r\n")

		worker.Send("BRPOP jobs 0\r\n" + strings.Repeat(command("SET", "k", strings.Repeat("x", 1<<20)), 6))
		worker.Want("-UNBLOCKED too much input is queued behind the blocking command\r\n" +
			strings.Repeat("+OK\r\n", 6))
	})
}
