// Demo shows on one machine what distcache promises, with three nodes that it starts. It has two shows:
//
//	demo           kills the leader under load, then all nodes, and finds every acknowledged session again
//	demo secure    searches all network traffic and all files for a session's data
//
// It uses the programs in its own directory, loopback ports, and a temporary directory that it removes in the end.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/wire/client"
)

// limit is the longest that a show may take.
const limit = 2 * time.Minute

func main() {
	show, shown := failover, "nothing that was acknowledged was lost, changed or undone"
	if len(os.Args) > 1 && os.Args[1] == "secure" {
		show, shown = secure, "session data and ticket keys were not found in the clear, on the network or on disk"
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithTimeout(ctx, limit)
	err := run(ctx, show)
	cancel()
	stop()
	if err != nil {
		fmt.Println("\nFAILED:", err)
		os.Exit(1)
	}
	fmt.Printf("\nPASSED: %s.\n", shown)
}

func run(ctx context.Context, show func(*demo) error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "distcache-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	d := &demo{ctx: ctx, began: time.Now(), bin: filepath.Dir(self), dir: dir}
	defer d.killAll()
	return show(d)
}

type demo struct {
	ctx   context.Context
	began time.Time
	bin   string // the directory of the programs
	dir   string // for all files
	nodes []*procs.Server
}

func (d *demo) say(format string, args ...any) {
	fmt.Printf("%5.1fs  %s\n", time.Since(d.began).Seconds(), fmt.Sprintf(format, args...))
}

func (d *demo) config() procs.Config {
	return procs.Config{Program: []string{filepath.Join(d.bin, "dc_server")}, Dir: d.dir}
}

func (d *demo) killAll() {
	for _, n := range d.nodes {
		n.Kill()
	}
}

// start starts the nodes and waits until one leads.
func (d *demo) start() (leader *procs.Server, err error) {
	for _, n := range d.nodes {
		if err := n.Start(); err != nil {
			return nil, err
		}
		d.say("started %s: clients at %s, other nodes at %s", n.Name, n.Listen, n.Peer)
	}
	return d.leader()
}

// leader waits until one node leads and the others know it.
func (d *demo) leader() (*procs.Server, error) {
	l, err := procs.Leader(d.ctx, d.nodes)
	if err != nil {
		for _, n := range d.nodes {
			err = fmt.Errorf("%w\n%s says:\n%s", err, n.Name, n.Log())
		}
		return nil, err
	}
	d.say("%s leads", l.Name)
	return l, nil
}

// storeAndRead stores a session at the first address and reads it at the others.
func (d *demo) storeAndRead(id, data string, addresses ...string) error {
	for i, at := range addresses {
		c, err := client.Dial(at)
		if err != nil {
			return err
		}
		defer c.Close()
		if i == 0 {
			if err := c.Add(d.ctx, []byte(id), []byte(data), time.Hour); err != nil {
				return fmt.Errorf("add at %s: %w", at, err)
			}
			d.say("stored a session at %s", at)
			continue
		}
		got, err := c.Get(d.ctx, []byte(id))
		if err != nil || string(got) != data {
			return fmt.Errorf("get at %s: %d bytes, %v", at, len(got), err)
		}
		d.say("read it at %s", at)
	}
	return nil
}
