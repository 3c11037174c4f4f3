// Demo runs a distcache cluster on the loopback. It has three modes:
//
//	demo           shows failover, a join, a leave and a full restart under load, and checks that nothing is lost
//	demo secure    checks that no session data appear in plaintext in network traffic or in files
//	demo cluster   keeps three nodes and a proxy running until it is interrupted
//
// It runs the programs that are in the same directory as itself. All data are in a temporary directory, which it
// removes when it exits.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// stepsTimeout limits how long a demonstration, or the start of a cluster, may take.
const stepsTimeout = 2 * time.Minute

func main() {
	modes := map[string]func(*demo) error{"": failover, "secure": secure, "cluster": keepRunning}
	mode := modes[strings.Join(os.Args[1:], " ")]
	if mode == nil {
		fmt.Fprintln(os.Stderr, "usage: demo [secure|cluster]")
		os.Exit(2)
	}
	if err := run(mode); err != nil {
		fmt.Println("\nFAILED:", err)
		os.Exit(1)
	}
}

// run calls mode with a new temporary directory. Afterwards it kills all processes and removes the directory.
func run(mode func(*demo) error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	interrupt, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	ctx, cancel := context.WithTimeout(interrupt, stepsTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "distcache-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	d := &demo{ctx: ctx, interrupted: interrupt.Done(), started: time.Now(), bin: filepath.Dir(self), dir: dir}
	defer d.killAll()
	return mode(d)
}

// A demo holds the processes and files of one run.
type demo struct {
	ctx         context.Context // ctx is canceled by a signal, or after stepsTimeout.
	interrupted <-chan struct{} // interrupted is closed when a signal arrives. Unlike ctx, it ignores the timeout.
	started     time.Time
	bin         string // bin is the directory that contains the programs.
	dir         string // dir is the temporary directory for all data.
	nodes       daemons.Cluster
	proxies     []*procs.Process
}

// A step is one part of a demonstration.
type step struct {
	name string
	run  func() error
}

// runSteps runs steps in order, until one fails. The error names that step, and the time limit if it has passed.
func (d *demo) runSteps(steps ...step) error {
	for _, s := range steps {
		err := s.run()
		switch {
		case err == nil:
		case errors.Is(d.ctx.Err(), context.DeadlineExceeded):
			return fmt.Errorf("the step %q did not finish within the demo's time limit of %v: %w", s.name,
				stepsTimeout, err)
		case d.ctx.Err() != nil:
			return fmt.Errorf("interrupted during the step %q", s.name)
		default:
			return fmt.Errorf("the step %q failed: %w", s.name, err)
		}
	}
	return nil
}

// logf prints one event, prefixed with the seconds since the start.
func (d *demo) logf(format string, args ...any) {
	fmt.Printf("%5.1fs  %s\n", time.Since(d.started).Seconds(), fmt.Sprintf(format, args...))
}

func (d *demo) path(name string) string { return filepath.Join(d.dir, name) }

func (d *demo) config() daemons.Config {
	return daemons.Config{Program: []string{filepath.Join(d.bin, "dc_server")}, Dir: d.dir}
}

// runTool runs one of the programs to completion. If it fails, the error includes its output.
func (d *demo) runTool(name string, args ...string) error {
	output, err := exec.CommandContext(d.ctx, filepath.Join(d.bin, name), args...).CombinedOutput()
	if err != nil {
		err = cmp.Or(d.ctx.Err(), err) // The end of the context kills the program.
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, output)
	}
	return nil
}

// runAdmin runs dc_admin against node.
func (d *demo) runAdmin(node *daemons.Server, args ...string) error {
	return d.runTool("dc_admin", append([]string{"-connect", adminSocket(node)}, args...)...)
}

func adminSocket(node *daemons.Server) string { return "UNIX:" + filepath.Join(node.Dir, "admin.sock") }

// retry calls try until it succeeds. If the demo times out first, retry returns the last error of try.
func (d *demo) retry(try func() error) (last error) {
	err := healthz.Await(d.ctx, func(context.Context) error {
		last = try()
		return last
	})
	if err != nil && last == nil {
		return err
	}
	return last
}

// killAll kills all nodes and proxies with SIGKILL.
func (d *demo) killAll() {
	d.nodes.Kill()
	for _, p := range d.proxies {
		p.Kill()
	}
}

// startNodes starts all nodes, and waits until they have elected a leader.
func (d *demo) startNodes() (leader *daemons.Server, err error) {
	var names []string
	for _, n := range d.nodes {
		if err := n.Start(); err != nil {
			return nil, err
		}
		names = append(names, n.Name)
	}
	if leader, err = d.awaitLeader(); err == nil {
		d.logf("started %s; %s is the leader", strings.Join(names, ", "), leader.Name)
	}
	return leader, err
}

// awaitLeader waits until all running nodes agree on a leader. If they do not, the error includes their logs.
func (d *demo) awaitLeader() (*daemons.Server, error) {
	leader, err := daemons.Leader(d.ctx, d.nodes)
	if err != nil {
		for _, n := range d.nodes {
			err = fmt.Errorf("%w\nlog of %s:\n%s", err, n.Name, n.Log())
		}
	}
	return leader, err
}

// startProxy starts a dc_client that listens on the address listen and forwards to nodes, with additional flags.
func (d *demo) startProxy(listen string, nodes daemons.Cluster, flags ...string) error {
	p := nodes.Proxy("dc_client", d.bin, append([]string{"-listen", listen}, flags...)...)
	if err := p.Start(); err != nil {
		return err
	}
	d.proxies = append(d.proxies, p)
	err := d.retry(func() error {
		c, err := client.Dial(listen)
		if err != nil {
			return err
		}
		defer c.Close()
		if err := c.Have(d.ctx, []byte("probe")); !errors.Is(err, wire.NotOK) {
			return err
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w\nlog of dc_client:\n%s", err, p.Log())
	}
	d.logf("started dc_client, the proxy")
	return nil
}
