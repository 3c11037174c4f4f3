package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/internal/base/shellword"
	"github.com/distcache/distcache/internal/testkit/procs"
)

// restartDelay is how long a killed node stays down, so that the user can watch the failover.
const restartDelay = 15 * time.Second

// usualRedis is the proxy's Redis address, unless that port is in use. The quick start relies on it.
const usualRedis = "127.0.0.1:6390"

// keepRunning starts three nodes and a proxy, prints how to use them, and waits for an interrupt.
func keepRunning(d *demo) (err error) {
	if d.nodes, err = procs.NewCluster(d.config(), 3); err != nil {
		return err
	}
	addrs, err := procs.FreeAddresses(len(d.nodes) + 3)
	if err != nil {
		return err
	}
	native := "IP:" + addrs[0]
	redis, memcached := addrs[1], addrs[2]
	pages := addrs[3:]
	if l, err := net.Listen("tcp", usualRedis); err == nil {
		l.Close()
		redis = usualRedis
	}
	for i, n := range d.nodes {
		n.Command = append(n.Command, "-admin", adminSocket(n), "-admin", pages[i])
	}
	var leader *procs.Server
	start := func() (err error) {
		if leader, err = d.startNodes(); err != nil {
			return err
		}
		return d.startProxy(native, d.nodes, "-redis", redis, "-memcached", memcached)
	}
	if err := d.runSteps(step{"start the cluster", start}); err != nil {
		return err
	}

	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "\nNODE\tPID\tCLIENTS\tLIVE PAGE")
	for i, n := range d.nodes {
		fmt.Fprintf(w, "%s\t%d\t%s\thttp://%s/\n", n.Name, n.Pid(), n.Listen, pages[i])
	}
	fmt.Fprintf(w, "\nThe proxy serves distcache at %s, Redis at %s and memcached at %s.\n", native, redis, memcached)
	follower := (slices.Index(d.nodes, leader) + 1) % len(d.nodes)
	fmt.Fprintf(w, "\nOpen http://%s/, and try these in another terminal:\n\n", pages[follower])
	admin := shellword.Quote(filepath.Join(d.bin, "dc_admin")) + " -connect " +
		shellword.Quote(adminSocket(d.nodes[follower]))
	_, redisPort, _ := net.SplitHostPort(redis)
	fmt.Fprintf(w, "    %s -connect %s -ops 20000 -workers 8\n",
		shellword.Quote(filepath.Join(d.bin, "dc_test")), native)
	fmt.Fprintf(w, "    %s members\n    %[1]s top\n    redis-cli -p %s set greeting hello\n", admin, redisPort)
	fmt.Fprintf(w, "    kill -9 %d   # the leader; it restarts after %v\n", leader.Pid(), restartDelay)
	fmt.Fprintf(w, "\nCtrl-C stops the cluster and deletes its data.\n\n")
	if err := w.Flush(); err != nil {
		return err
	}
	return d.restartKilledNodes()
}

// restartKilledNodes restarts any node that exits, after restartDelay, until the demo is interrupted. The exception is
// a node that was removed from the cluster: it refuses to start again, and is left stopped.
func (d *demo) restartKilledNodes() error {
	const refusedStatus = 3 // dc_server exits with this status when a restart would not help
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	downSince := make(map[*procs.Server]time.Time)
	for {
		select {
		case <-d.interrupted:
			return nil
		case <-tick.C:
		}
		for _, n := range d.nodes {
			since, down := downSince[n]
			switch {
			case n.Running():
			case !down:
				downSince[n] = time.Now()
				d.logf("%s has exited", n.Name)
			case time.Since(since) >= restartDelay:
				if status, _ := n.Wait(context.Background()); status == refusedStatus {
					continue
				}
				if err := n.Start(); err != nil {
					return err
				}
				delete(downSince, n)
				d.logf("restarted %s with PID %d", n.Name, n.Pid())
			}
		}
	}
}
