package limits

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// sizedFlags are the settings that all nodes share. By docs/capacity.md, 200,000 keys need 67 MiB during a restore.
// With 48 MiB of caches and 83 MiB of garbage, a node needs 198 MiB. The timeouts suit a busy machine.
var sizedFlags = []string{"-sessions", "200000", "-heartbeat", "2s", "-timeout", "20s"}

// ownMemorySettings is an environment in which a process derives its memory settings from its cgroup.
var ownMemorySettings = []string{"GOGC=", "GOMEMLIMIT="}

// sealEpoch is long, so that most new TTLs stay in the epoch of the old TTL. Only then is a renewal a touch: a small
// entry of the Raft log, for which every node moves the value within its state file.
const sealEpoch = "24h"

// A sizedNode is a dc_server in a cgroup of its own, which limits its memory.
type sizedNode struct {
	*daemons.Server
	group   cgroup
	redis   string // redis is the address of the Redis listener.
	keyFile string
	// unwatch ends the goroutine that watches the process, and waits for it. It may be called twice.
	unwatch func()
}

// A sizedCluster is a cluster of nodes with real memory limits, and with encryption at rest.
type sizedCluster struct {
	t        *testing.T
	bin, dir string
	parent   cgroup
	keyFile  string // keyFile is the operator's copy of the key file.
	members  []*sizedNode
	maxBytes int // maxBytes is the memory limit of new nodes.
	// abort ends the test's context. It is called when a node exits unexpectedly.
	abort context.CancelCauseFunc

	mu        sync.Mutex
	peakBytes int64 // peakBytes is the most anonymous memory that a node has had since the last call of takePeak.
}

// limitsContext skips the test unless "make limits" runs it. It returns a context that an interrupt cancels, because an
// interrupted run must remove its cgroups too.
func limitsContext(t *testing.T) (ctx context.Context, abort context.CancelCauseFunc) {
	if os.Getenv("DISTCACHE_LIMITS") == "" {
		t.Skip("run make limits")
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	t.Cleanup(stop)
	return context.WithCancelCause(ctx)
}

// newSizedCluster prepares a cluster without members. It skips the test if memory limits are impossible.
func newSizedCluster(t *testing.T, abort context.CancelCauseFunc) *sizedCluster {
	c := &sizedCluster{t: t, parent: parentCgroup(t), dir: testutil.ShortDir(t), maxBytes: memoryLimit, abort: abort}
	const tmpfsMagic = 0x01021994 // Package unix defines this constant only for Linux.
	var fs unix.Statfs_t
	testutil.OK(t, unix.Statfs(c.dir, &fs))
	if fs.Type == tmpfsMagic {
		t.Skipf("%s is on tmpfs, whose files count as memory: set TMPDIR to a directory on a disk", c.dir)
	}
	var err error
	c.bin, err = testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_admin")
	testutil.OK(t, err)
	c.keyFile = filepath.Join(c.dir, "seal.key")
	testutil.OK(t, c.dcAdmin(t.Context(), "seal-key", c.keyFile, "-epoch", sealEpoch))
	return c
}

// newNode returns a node that is neither configured nor started. The test fails at its end if the kernel has ever
// killed the node.
func (c *sizedCluster) newNode(name string) *sizedNode {
	t := c.t
	group := c.parent.limitedChild(t, name, c.maxBytes)
	server, err := daemons.NewServer(daemons.Config{
		Program: group.command(filepath.Join(c.bin, "dc_server")),
		Env:     ownMemorySettings,
		Dir:     c.dir,
	}, name)
	testutil.OK(t, err)
	redis, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	n := &sizedNode{Server: server, group: group, redis: redis[0], unwatch: func() {}}
	n.keyFile = filepath.Join(c.dir, name+".key")
	testutil.OK(t, c.copyKeyFile(n))
	n.KillOnCleanup(t)
	t.Cleanup(func() {
		n.unwatch()
		group.wantNoKills(t, name)
	})
	return n
}

// configure sets the flags of n. The arguments say how n finds its cluster.
func (n *sizedNode) configure(flags ...string) {
	n.Flags(slices.Concat(sizedFlags, []string{"-redis", n.redis, "-seal", n.keyFile}, flags)...)
}

// bootstrap starts the first three members, and waits until they encrypt their data.
func (c *sizedCluster) bootstrap(ctx context.Context) error {
	c.members = []*sizedNode{c.newNode("n1"), c.newNode("n2"), c.newNode("n3")}
	for _, n := range c.members {
		n.configure("-cluster", c.servers().Members())
		if err := c.start(n); err != nil {
			return err
		}
	}
	if err := c.awaitServing(ctx); err != nil {
		return err
	}
	return c.awaitAll(ctx, "encryption", func(s raftstore.Status) bool { return s.SealsWith != "" })
}

// start starts n, and a goroutine that samples its memory, and that aborts the test if n exits.
func (c *sizedCluster) start(n *sizedNode) error {
	if err := n.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	n.unwatch = func() {
		cancel()
		watcher.Wait()
	}
	watcher.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for n.Running() {
			if usage, err := n.Usage(); err == nil {
				c.recordMemory(usage.Anon)
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
		c.abort(fmt.Errorf("%s has exited unexpectedly", n.Name))
	})
	return nil
}

// perform runs s, and logs the peak of the nodes' anonymous memory. It ends the test if s fails or a node exits.
func (c *sizedCluster) perform(ctx context.Context, s step) {
	c.t.Helper()
	stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	began := time.Now()
	err := s.run(stepCtx)
	c.t.Logf("%5.1f s, peak %3d MiB: %s", time.Since(began).Seconds(), c.takePeak()>>20, s.name)
	testutil.OK(c.t, errors.Join(context.Cause(stepCtx), err))
}

func (c *sizedCluster) recordMemory(anonymousBytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peakBytes = max(c.peakBytes, anonymousBytes)
}

// takePeak returns the most anonymous memory that a node has had since the previous call, in bytes.
func (c *sizedCluster) takePeak() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	peak := c.peakBytes
	c.peakBytes = 0
	return peak
}

// stop sends a signal to n, and waits for n to exit. After SIGTERM, n must exit with status 0.
func (n *sizedNode) stop(ctx context.Context, signal syscall.Signal) error {
	n.unwatch()
	if err := n.Signal(signal); err != nil {
		return err
	}
	status, err := n.Wait(ctx)
	if err == nil && signal == syscall.SIGTERM && status != 0 {
		return n.Died()
	}
	return err
}

func (c *sizedCluster) servers() (all daemons.Cluster) {
	for _, n := range c.members {
		all = append(all, n.Server)
	}
	return all
}

// redisAddresses returns the Redis addresses of all members except the given node, which may be nil.
func (c *sizedCluster) redisAddresses(except *sizedNode) (all []string) {
	for _, n := range c.members {
		if n != except {
			all = append(all, n.redis)
		}
	}
	return all
}

// awaitAll waits until the status of every member satisfies ok. what describes the awaited state.
func (c *sizedCluster) awaitAll(ctx context.Context, what string, ok func(raftstore.Status) bool) error {
	return await(ctx, what, func() (bool, error) {
		for _, n := range c.members {
			status, err := n.Status(ctx)
			if err != nil || !ok(status) { // A node that is starting has no admin socket yet.
				return false, nil
			}
		}
		return true, nil
	})
}

// awaitServing waits until every member votes, serves clients, and has applied all earlier writes.
func (c *sizedCluster) awaitServing(ctx context.Context) error {
	leader, err := daemons.Leader(ctx, c.servers())
	if err != nil {
		return err
	}
	goal, err := leader.Status(ctx)
	if err != nil {
		return err
	}
	return c.awaitAll(ctx, "all members to serve", func(s raftstore.Status) bool {
		return s.Voter && s.Reason == "" && s.Applied >= goal.Applied
	})
}

// dcAdmin runs dc_admin.
func (c *sizedCluster) dcAdmin(ctx context.Context, args ...string) error {
	output, err := exec.CommandContext(ctx, filepath.Join(c.bin, "dc_admin"), args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("dc_admin %v: %w\n%s", args, err, output)
	}
	return nil
}

// administer runs a command of dc_admin on n.
func (c *sizedCluster) administer(ctx context.Context, n *sizedNode, args ...string) error {
	flags := []string{"-connect", "UNIX:" + filepath.Join(n.Dir, "admin.sock"), "-timeout", stepTimeout.String()}
	return c.dcAdmin(ctx, append(flags, args...)...)
}

// copyKeyFile atomically replaces the key file of n with the operator's copy.
func (c *sizedCluster) copyKeyFile(n *sizedNode) error {
	keys, err := os.ReadFile(c.keyFile)
	if err != nil {
		return err
	}
	temporary := n.keyFile + ".copy"
	if err := os.WriteFile(temporary, keys, 0o600); err != nil {
		return err
	}
	return os.Rename(temporary, n.keyFile)
}

// changeKeyFile runs "dc_admin seal-key" with the given flags, and makes all members load the result.
func (c *sizedCluster) changeKeyFile(ctx context.Context, flags ...string) error {
	if err := c.dcAdmin(ctx, append([]string{"seal-key", c.keyFile}, flags...)...); err != nil {
		return err
	}
	for _, n := range c.members {
		if err := c.copyKeyFile(n); err != nil {
			return err
		}
		if err := n.Signal(syscall.SIGHUP); err != nil {
			return err
		}
	}
	return nil
}
