package limits

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/raftstore"
)

// This file tests nodes with default limits, whose keys have taken all the memory that a cgroup of 256 MiB allows them.

// fullFlags are the settings of a fullRun's nodes. The timeouts suit a busy machine.
var fullFlags = []string{"-heartbeat", "2s", "-timeout", "60s"}

// A fullRun is a cluster whose memory a test fills.
type fullRun struct {
	*sizedCluster
	fullSetup
	proxyAddress string // proxyAddress is the Redis listener of a proxy.

	// These fields are set only with TLS.
	certs        string   // certs is the directory of the CA.
	tlsAddresses []string // tlsAddresses has the Redis listener with TLS of each member.
	clientTLS    *tls.Config
}

// A fullSetup describes the processes of a fullRun.
type fullSetup struct {
	nodes       int
	memory      int  // memory replaces memoryLimit, unless it is 0.
	limitsProxy bool // limitsProxy gives the proxy the memory limit of a node, instead of none.
	hasTLS      bool
}

// runFull starts a cluster and a proxy, and performs the steps that plan returns.
func runFull(t *testing.T, setup fullSetup, plan func(*fullRun) []step) {
	ctx, abort := limitsContext(t)
	r := &fullRun{sizedCluster: newSizedCluster(t, abort), fullSetup: setup}
	r.maxBytes = cmp.Or(setup.memory, memoryLimit)
	for i := range setup.nodes {
		r.members = append(r.members, r.newNode(fmt.Sprint("n", i+1)))
	}
	if setup.hasTLS {
		r.perform(ctx, step{"create certificates", r.useTLS})
	}
	r.perform(ctx, step{"start the cluster", r.startAll})
	for _, s := range plan(r) {
		r.perform(ctx, s)
	}
}

func (r *fullRun) startAll(ctx context.Context) error {
	addresses, err := procs.FreeAddresses(1 + r.nodes)
	if err != nil {
		return err
	}
	r.proxyAddress, r.tlsAddresses = addresses[0], addresses[1:]
	for i, n := range r.members {
		flags := append([]string{"-cluster", r.servers().Members(), "-redis", n.redis}, fullFlags...)
		if r.hasTLS {
			flags = append(flags, "-certs", filepath.Join(r.certs, n.Name), "-redis", "TLS:"+r.tlsAddresses[i])
		}
		n.Flags(flags...)
		if err := r.start(n); err != nil {
			return err
		}
	}
	if err := r.awaitServing(ctx); err != nil {
		return err
	}
	proxy := r.servers().Proxy("proxy", r.bin, "-listen", "UNIX:"+filepath.Join(r.dir, "proxy.sock"),
		"-redis", r.proxyAddress, "-timeout", "60s")
	if r.limitsProxy {
		group := r.parent.limitedChild(r.t, proxy.Name, r.maxBytes)
		proxy.Command, proxy.Env = group.command(proxy.Command...), ownMemorySettings
		r.t.Cleanup(func() { group.wantNoKills(r.t, proxy.Name) })
	}
	proxy.KillOnCleanup(r.t)
	if err := proxy.Start(); err != nil {
		return err
	}
	return await(ctx, "the proxy", func() (bool, error) {
		return sendAll(ctx, r.proxyAddress, []string{"PING"}) == nil, nil
	})
}

// TestFullNodeReplacesACache checks that the keys that a cache has lost leave their memory to another database.
func TestFullNodeReplacesACache(t *testing.T) {
	const cachedPages = 800_000
	runFull(t, fullSetup{nodes: 1}, func(r *fullRun) []step {
		return []step{
			{"fill a limited cache", func(ctx context.Context) error {
				err := r.administer(ctx, r.members[0], "limit", "1", "-max-keys", strconv.Itoa(cachedPages))
				if err != nil {
					return err
				}
				return r.store(ctx, 1, shortKey, "v", cachedPages)
			}},
			{"replace it with logins", func(ctx context.Context) error { return r.fill(ctx, shortKey, cachedPages) }},
		}
	})
}

// TestFullCluster checks that no large write, snapshot or restore kills a node whose memory is full. Long keys take
// nearly all the memory that they are counted with, so they leave the least.
func TestFullCluster(t *testing.T) {
	runFull(t, fullSetup{nodes: 3}, func(r *fullRun) []step {
		return []step{
			{"back up as much as can be restored beside a full store", r.backUp},
			{"fill the memory", func(ctx context.Context) error { return r.fill(ctx, longKey, 35_000) }},
			{"log in with another database, and lock a session", r.logIn},
			{"write large values", r.writeLargeValues},
			{"commit large transactions", r.commitLargeTransactions},
			{"let a follower return by snapshot", r.returnBySnapshot},
			{"restore the backup", r.restore},
		}
	})
}

// TestFullClusterHandsOutJobs checks that every member moves and hands out the largest job, and survives large writes,
// with keys of the length that Go's allocator would round up the most.
func TestFullClusterHandsOutJobs(t *testing.T) {
	const take = "local job = redis.call('lpop', KEYS[1]) redis.call('zadd', KEYS[2], 1, job) return {job, job}"
	key, job := func(n int) string { return fmt.Sprintf("%03500d", n) }, strings.Repeat("j", 4_090_000)
	inQueue := func(ctx context.Context, address string, commands ...[]string) error {
		return sendAll(ctx, address, append([][]string{{"SELECT", "1"}}, commands...)...)
	}
	runFull(t, fullSetup{nodes: 3}, func(r *fullRun) []step {
		steps := []step{{"fill the memory", func(ctx context.Context) error { return r.fillQuickly(ctx, key) }}}
		for _, n := range slices.Repeat(r.members, 3) {
			steps = append(steps, step{"take a job at " + n.Name, func(ctx context.Context) error {
				return inQueue(ctx, n.redis, []string{"RPUSH", "delayed", job}, []string{"RENAME", "delayed", "due"},
					[]string{"BLMOVE", "due", "jobs", "LEFT", "RIGHT", "1"},
					[]string{"EVAL", take, "2", "jobs", "reserved"}, []string{"DEL", "reserved"})
			}})
		}
		return append(steps, step{"write the largest values", func(ctx context.Context) error {
			return r.overload(ctx, 8, func(client int) [][]string { return [][]string{{"SET", key(client), job}} })
		}})
	})
}

// TestFullNodeServesACrowd checks that the writes of 1,000 clients do not kill a node that has less than crowdMemory.
// Neither do their reads, if the clients are behind a proxy.
func TestFullNodeServesACrowd(t *testing.T) {
	runFull(t, fullSetup{nodes: 1, limitsProxy: true}, func(r *fullRun) []step {
		return slices.Concat([]step{{"fill the memory", r.fillForCrowd}},
			crowd{size: 1000, address: r.members[0].redis}.writeSteps("n1"),
			crowd{size: 1000, address: r.proxyAddress}.steps("proxy"))
	})
}

// crowdMemory is the least memory that docs/capacity.md recommends for a cluster with many connections.
const crowdMemory = 512 << 20

// TestFullClusterServesACrowd checks that 1,000 clients kill neither a full leader, nor a leader that is replaced, nor
// a follower. The clients use TLS, which takes the most memory.
func TestFullClusterServesACrowd(t *testing.T) {
	runFull(t, fullSetup{nodes: 3, memory: crowdMemory, hasTLS: true}, func(r *fullRun) []step {
		c := crowd{size: 1000, address: r.tlsAddresses[0], tls: r.clientTLS}
		elect := func(n *sizedNode) func(context.Context) error {
			return func(ctx context.Context) error { return r.elect(ctx, n) }
		}
		return slices.Concat([]step{{"let n1 lead", elect(r.members[0])}, {"fill the memory", r.fillForCrowd}},
			c.steps("leader"),
			[]step{{"write 100 kB while n2 takes over", func(ctx context.Context) error {
				return c.writeDuring(ctx, elect(r.members[1]))
			}}},
			c.steps("follower"))
	})
}

// largeCrowdMemory is a little less than what docs/capacity.md recommends for 10,000 connections, before any keys.
const largeCrowdMemory = 2000 << 20

// TestLargeCrowd checks that 10,000 clients do not kill a node that has the memory for their connections.
func TestLargeCrowd(t *testing.T) {
	clients := min(10_000, serve.MaxConns(2)-1) // The processes have the test's open-file limit, and two protocols.
	t.Logf("%d clients", clients)
	runFull(t, fullSetup{nodes: 1, memory: largeCrowdMemory}, func(r *fullRun) []step {
		return crowd{size: clients, address: r.members[0].redis, isOverload: true}.steps("n1")
	})
}

// elect makes n the leader.
func (r *fullRun) elect(ctx context.Context, n *sizedNode) error {
	leader, err := daemons.Leader(ctx, r.servers())
	if err != nil || leader == n.Server {
		return err
	}
	return r.administer(ctx, n, "transfer", n.Name)
}

// shortKey returns the key number n, which is as long as that of a PHP session.
func shortKey(n int) string { return fmt.Sprintf("PHPREDIS_SESSION:%026d", n) }

func longKey(n int) string { return fmt.Sprintf("%04000d", n) }

// sendAll sends a pipeline on a new connection, and returns the first error.
func sendAll(ctx context.Context, address string, commands ...[]string) error {
	conn, err := workload.Dial(address, stepTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return roundTrip(conn, commands)
}

// isRefusal reports whether err is an error reply with one of the given codes.
func isRefusal(err error, codes ...string) bool {
	reply, _ := errors.AsType[workload.ErrorReply](err)
	code, _, _ := strings.Cut(string(reply), " ")
	return slices.Contains(codes, code)
}

// store stores the first count keys in the database db.
func (r *fullRun) store(ctx context.Context, db int, key func(int) string, value string, count int) error {
	const bytesPerCommand = 100_000
	for n := 0; n < count; {
		command := []string{"MSET"}
		for size := 0; size < bytesPerCommand && n < count; n++ {
			command = append(command, key(n), value)
			size += len(key(n)) + len(value)
		}
		if err := sendAll(ctx, r.proxyAddress, []string{"SELECT", strconv.Itoa(db)}, command); err != nil {
			return err
		}
	}
	return nil
}

// fill stores keys in database 0 until they are refused, which must not happen to the first minKeys.
func (r *fullRun) fill(ctx context.Context, key func(int) string, minKeys int) error {
	if err := r.store(ctx, 0, key, "v", minKeys); err != nil {
		return err
	}
	err := r.store(ctx, 0, func(n int) string { return key(minKeys + n) }, "v", minKeys)
	if !isRefusal(err, "OOM") {
		return fmt.Errorf("got %v, want new keys to be refused", err)
	}
	return nil
}

// fillQuickly is like fill for keys of about 4 kB, but stores them from several clients.
func (r *fullRun) fillQuickly(ctx context.Context, key func(int) string) error {
	const clients, minKeys = 8, 35_000
	group, ctx := errgroup.WithContext(ctx)
	for client := range clients {
		group.Go(func() error {
			return r.fill(ctx, func(n int) string { return key(n*clients + client) }, minKeys/clients)
		})
	}
	return group.Wait()
}

func (r *fullRun) backupFile() string { return filepath.Join(r.dir, "backup") }

// restoredKeys is the number of keys in the backup. Together with a full store, they nearly reach a restore's limit.
const restoredKeys = 6500

func (r *fullRun) backUp(ctx context.Context) error {
	if err := r.store(ctx, 0, longKey, strings.Repeat("v", 10_000), restoredKeys); err != nil {
		return err
	}
	return r.administer(ctx, r.members[0], "backup", r.backupFile())
}

func (r *fullRun) restore(ctx context.Context) error {
	if err := r.administer(ctx, r.members[0], "restore", "-discard", r.backupFile()); err != nil {
		return err
	}
	return r.awaitAll(ctx, "the restored keys", func(s raftstore.Status) bool { return s.Sessions == restoredKeys })
}

func (r *fullRun) logIn(ctx context.Context) error {
	return sendAll(ctx, r.proxyAddress, []string{"SET", "session_LOCK", "1", "NX", "EX", "30"},
		[]string{"SELECT", "1"}, []string{"SET", "login", "alice", "EX", "1440"})
}

// overload sends a pipeline from each of many clients at once, to each member and then to the proxy. A pipeline may be
// refused for lack of memory, or time out.
func (r *fullRun) overload(ctx context.Context, clients int, pipeline func(client int) [][]string) error {
	for _, address := range append(r.redisAddresses(nil), r.proxyAddress) {
		group, ctx := errgroup.WithContext(ctx)
		for client := range clients {
			group.Go(func() error {
				err := sendAll(ctx, address, pipeline(client)...)
				if isRefusal(err, "OOM", "LIMIT", "OVERLOADED", "UNAVAILABLE", "INDOUBT") {
					return nil
				}
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// writeLargeValues overloads the cluster, and then checks that each member still takes a command of nearly 4 MiB.
func (r *fullRun) writeLargeValues(ctx context.Context) error {
	value := strings.Repeat("v", 1_000_000)
	err := r.overload(ctx, 30, func(client int) [][]string { return [][]string{{"SET", longKey(client), value}} })
	if err != nil {
		return err
	}
	largest := []string{"MSET", longKey(0), value, longKey(1), value, longKey(2), value, longKey(3), value}
	for _, n := range r.members {
		if err := sendAll(ctx, n.redis, largest); err != nil {
			return fmt.Errorf("the largest command at %s: %w", n.Name, err)
		}
	}
	return nil
}

// commitLargeTransactions sends transactions of 30 MB, and then checks that a transaction of 6 MB still succeeds.
func (r *fullRun) commitLargeTransactions(ctx context.Context) error {
	value := strings.Repeat("v", 96_000)
	rewrite := func(keys int) [][]string {
		commands := [][]string{{"MULTI"}}
		for n := range keys {
			commands = append(commands, []string{"SET", longKey(n), value})
		}
		return append(commands, []string{"EXEC"})
	}
	if err := r.overload(ctx, 2, func(int) [][]string { return rewrite(300) }); err != nil {
		return err
	}
	return sendAll(ctx, r.proxyAddress, rewrite(60)...)
}

// returnBySnapshot restarts a follower after the others have dropped the log entries that it lacks.
func (r *fullRun) returnBySnapshot(ctx context.Context) error {
	leader, err := daemons.Leader(ctx, r.servers())
	if err != nil {
		return err
	}
	follower := r.members[slices.IndexFunc(r.members, func(n *sizedNode) bool { return n.Server != leader })]
	if err := follower.stop(ctx, syscall.SIGTERM); err != nil {
		return err
	}
	if err := r.store(ctx, 0, longKey, "rewritten", 1000); err != nil {
		return err
	}
	for _, n := range r.members {
		if n == follower {
			continue
		}
		if err := r.administer(ctx, n, "compact", "-purge"); err != nil {
			return err
		}
	}
	stateFile := filepath.Join(follower.Dir, "state.db")
	before, err := os.Stat(stateFile)
	if err != nil {
		return err
	}
	if err := r.start(follower); err != nil {
		return err
	}
	if err := r.awaitServing(ctx); err != nil {
		return err
	}
	after, err := os.Stat(stateFile)
	if err == nil && os.SameFile(before, after) {
		return errors.New("the follower has caught up without a snapshot")
	}
	return err
}
