package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"al.essio.dev/pkg/shellescape"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
)

// restartDelay is how long a killed node stays down, so that the user can watch the failover.
const restartDelay = 15 * time.Second

// The README and the quick start rely on these addresses. Another port is chosen if one of them is in use.
const (
	usualNative = "127.0.0.1:9390" // the proxy's address for distcache's own protocol
	usualRedis  = "127.0.0.1:6390" // the proxy's Redis address
	usualPeer   = "127.0.0.1:7390" // the first node's peer address
)

// clusterSize is the number of nodes that "make cluster" runs.
const clusterSize = 3

// clusterAddresses holds the addresses of the proxy's listeners, and of the nodes' live pages.
type clusterAddresses struct {
	native, redis, memcached string
	pages                    []string
	peer                     string // the first node's peer address, or "" for any
}

func freeClusterAddresses() (clusterAddresses, error) {
	free, err := procs.FreeAddresses(3 + clusterSize)
	if err != nil {
		return clusterAddresses{}, err
	}
	return clusterAddresses{native: "IP:" + free[0], redis: free[1], memcached: free[2], pages: free[3:]}, nil
}

// startCluster starts the nodes and a proxy, and returns the leader.
func (d *demo) startCluster(at clusterAddresses) (leader *daemons.Server, err error) {
	if d.nodes, err = daemons.NewCluster(d.config(), clusterSize); err != nil {
		return nil, err
	}
	d.nodes[0].Peer = cmp.Or(at.peer, d.nodes[0].Peer)
	for i, n := range d.nodes {
		n.Flags("-cluster", d.nodes.Members(), "-admin", adminSocket(n), "-admin", at.pages[i])
	}
	if leader, err = d.startNodes(); err != nil {
		return nil, err
	}
	return leader, d.startProxy(at.native, d.nodes, "-redis", at.redis, "-memcached", at.memcached)
}

// isFree reports whether a program can listen on address.
func isFree(address string) bool {
	l, err := net.Listen("tcp", address)
	if err == nil {
		l.Close()
	}
	return err == nil
}

// keepRunning starts three nodes and a proxy, prints how to use them, and waits for an interrupt.
func keepRunning(d *demo) error {
	at, err := freeClusterAddresses()
	if err != nil {
		return err
	}
	if isFree(usualNative) {
		at.native = "IP:" + usualNative
	}
	if isFree(usualRedis) {
		at.redis = usualRedis
	}
	if isFree(usualPeer) {
		at.peer = usualPeer
	}
	var leader *daemons.Server
	start := func() (err error) {
		leader, err = d.startCluster(at)
		return err
	}
	if err := d.runSteps(step{"start the cluster", start}); err != nil {
		return err
	}

	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "\nNODE\tPID\tCLIENTS\tLIVE PAGE")
	for i, n := range d.nodes {
		fmt.Fprintf(w, "%s\t%d\t%s\thttp://%s/\n", n.Name, n.Pid(), n.Listen, at.pages[i])
	}
	fmt.Fprintf(w, "\nThe proxy serves distcache at %s, Redis at %s and memcached at %s.\n",
		at.native, at.redis, at.memcached)
	fmt.Fprintf(w, "Another node can join through %s.\n", d.nodes[0].Peer)
	follower := (slices.Index(d.nodes, leader) + 1) % len(d.nodes)
	fmt.Fprintf(w, "\nOpen http://%s/, and try these in another terminal:\n\n", at.pages[follower])
	admin := shellescape.Quote(filepath.Join(d.bin, "dc_admin")) + " -connect " +
		shellescape.Quote(adminSocket(d.nodes[follower]))
	_, redisPort, _ := net.SplitHostPort(at.redis)
	fmt.Fprintf(w, "    %s -connect %s -ops 20000 -workers 8\n",
		shellescape.Quote(filepath.Join(d.bin, "dc_test")), at.native)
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
	downSince := make(map[*daemons.Server]time.Time)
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
