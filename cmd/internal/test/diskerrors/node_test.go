//go:build linux && amd64

package diskerrors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/raftstore"
)

const (
	// smallReserve is the nodes' usual -disk-reserve. The preallocated space and the thresholds of a node's own
	// compaction are parts of it.
	smallReserve = 4 << 20
	// spareReserve is the smallest -disk-reserve with which a WAL keeps a spare segment.
	spareReserve = 64 << 20
)

// A node is a dc_server of a trial.
type node struct {
	tr         *trial
	name, data string
	raftLog    string
	reserve    int
	flags      []string // flags are added at each start.
	isFaulty   bool     // isFaulty is true if the trial's disk controls the processes that start from now on.
	process    *procs.Process
}

// newNode returns a node with the given data directory. It does not start the node.
func (tr *trial) newNode(name, data string) *node {
	return &node{tr: tr, name: name, data: data, raftLog: tr.raftLog, reserve: smallReserve,
		isFaulty: strings.HasPrefix(data, tr.onDisk(""))}
}

func (n *node) socket(protocol string) string { return filepath.Join(n.tr.dir, n.name+"."+protocol) }

// launch starts the node's process, and does not wait for it.
func (n *node) launch() {
	// The long timeouts keep a busy machine from failing requests.
	flags := []string{"-node", n.name, "-data", n.data, "-raft-log", n.raftLog, "-admin", "UNIX:" + n.socket("admin"),
		"-redis", "UNIX:" + n.socket("redis"), "-disk-reserve", fmt.Sprint(n.reserve), "-timeout", "1m",
		"-slow-disk", "9s"}
	if n.tr.isSealed {
		// Without -core-dumps, only root could follow the node's system calls.
		flags = append(flags, "-seal", n.tr.onDisk(keyFile), "-core-dumps")
	}
	n.process = n.tr.startProcess(n.isFaulty, n.name, "dc_server", slices.Concat(flags, n.flags)...)
}

// start starts the node, and waits until it is ready. It returns an error if the node stops instead.
func (n *node) start() error {
	n.launch()
	return n.await("be ready", func() bool { return n.hasLogged("msg=ready") })
}

// await polls until done returns true. It returns an error if the node stops first.
func (n *node) await(what string, done func() bool) (err error) {
	n.tr.t.Helper()
	n.tr.await(n.name+" to "+what+", or to stop", func() bool {
		if !n.isRunning() {
			err = fmt.Errorf("%s has stopped: %v", n.name, n.tr.exitOf(n.process))
		}
		return err != nil || done()
	})
	return err
}

// awaitStatus is like await, for a condition on the node's status.
func (n *node) awaitStatus(what string, ok func(raftstore.Status) bool) error {
	n.tr.t.Helper()
	client := admin.NewClient(func(context.Context) (net.Conn, error) { return net.Dial("unix", n.socket("admin")) })
	defer client.Close()
	return n.await(what, func() bool {
		ctx, cancel := context.WithTimeout(n.tr.t.Context(), testutil.Timeout)
		defer cancel()
		status, err := client.Status(ctx)
		return err == nil && ok(status)
	})
}

// awaitFlush waits until the state file has all writes so far.
func (n *node) awaitFlush() error {
	return n.awaitStatus("flush", func(s raftstore.Status) bool { return s.Flushed >= s.LastIndex })
}

func (n *node) isRunning() bool { return n.process != nil && n.process.Running() }

func (n *node) hasLogged(text string) bool { return strings.Contains(n.process.Log(), text) }

// signal sends a signal to the node, if it is running.
func (n *node) signal(sig syscall.Signal) {
	if n.isRunning() {
		_ = n.process.Signal(sig) // It fails only if the node has just stopped.
	}
}

// stop shuts the node down. Only the fault may make the node fail.
func (n *node) stop() {
	if n.process != nil {
		n.signal(syscall.SIGTERM)
		n.tr.succeeded(n.tr.exitOf(n.process))
		n.process = nil
	}
}

// kill is like stop, but uses SIGKILL.
func (n *node) kill() {
	if n.isRunning() {
		n.process.Kill()
		n.process = nil
	}
	n.stop()
}

// checkStart starts the node on a healthy disk, and checks that it works.
func (n *node) checkStart(when string) {
	n.launch()
	n.checkWorks(when)
}

// checkWorks checks that the node has the right data, and accepts writes. An election may delay both.
func (n *node) checkWorks(when string) {
	var found map[string]string
	err := n.await("serve reads "+when, func() (ok bool) {
		if n.hasLogged("msg=ready") {
			found, _ = n.read()
		}
		return found != nil
	})
	if err == nil {
		n.tr.check(when, found)
		err = n.awaitWrite()
	}
	if err != nil {
		n.tr.fatalf("%s, %v", when, err)
	}
}

// startAdmin starts dc_admin for the node.
func (n *node) startAdmin(args ...string) *procs.Process {
	connect := []string{"-connect", "UNIX:" + n.socket("admin")}
	if slices.Contains(args, "-data") || args[0] == "seal-key" { // These commands contact no node.
		connect = nil
	}
	return n.tr.startProcess(n.isFaulty, "dc_admin "+args[0], "dc_admin", slices.Concat(args, connect)...)
}

// admin runs dc_admin for the node, and returns an error if the command fails.
func (n *node) admin(args ...string) error { return n.tr.exitOf(n.startAdmin(args...)) }

// withConn calls f with a new Redis connection.
func (n *node) withConn(f func(*workload.Conn) error) error {
	nc, err := net.Dial("unix", n.socket("redis"))
	if err != nil {
		return err
	}
	defer nc.Close()
	err = f(workload.NewConn(nc, testutil.Timeout))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		n.tr.dumpGoroutines()
		n.tr.fatalf("a hang: %s does not reply to a command", n.name)
	}
	return err
}

// read returns the node's values of all keys in the ledger.
func (n *node) read() (found map[string]string, err error) {
	err = n.withConn(func(conn *workload.Conn) (err error) {
		found, err = n.tr.ledger.Read(conn)
		return err
	})
	return found, err
}

// set stores values in one transaction, and records that in the ledger. It deletes the keys that are ledger.Absent.
func (n *node) set(values map[string]string) error {
	commands := [][]string{{"MULTI"}}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if values[key] == ledger.Absent {
			commands = append(commands, []string{"DEL", key})
		} else {
			commands = append(commands, []string{"SET", key, values[key], "EX", "900000"})
		}
	}
	commands = append(commands, []string{"EXEC"})
	return n.withConn(func(conn *workload.Conn) error {
		return n.tr.ledger.Record(values, func() error {
			err := conn.Send(commands...)
			for i := 0; i < len(commands) && err == nil; i++ {
				_, err = conn.Receive()
			}
			return err
		})
	})
}

// setRandom stores random values of the given size.
func (n *node) setRandom(keys []string, size int) error {
	return n.set(ledger.RandomValues(n.tr.random, keys, size))
}

// change overwrites, deletes and creates one key each.
func (n *node) change() error {
	tr := n.tr
	tr.changes++
	return n.set(map[string]string{
		smallKeys[tr.changes%50]:      ledger.RandomValue(tr.random, 300),
		smallKeys[50+tr.changes%50]:   ledger.Absent,
		fmt.Sprint("new", tr.changes): ledger.RandomValue(tr.random, 5000),
	})
}

// awaitWrite repeats change until it succeeds. In a cluster, a busy machine can cause an election, which fails writes.
func (n *node) awaitWrite() error {
	return n.await("accept a write", func() bool { return n.change() == nil })
}
