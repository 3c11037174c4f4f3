package main

import (
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/test/procs"
	wireclient "github.com/distcache/distcache/wire/client"
)

// A failoverCluster is a cluster of three nodes whose leader fails repeatedly. A node is an index into servers.
type failoverCluster struct {
	*lab
	name    string
	isOurs  bool
	servers []*procs.Process
	connect func(node int) (client, error)
	leader  func() (node int) // leader waits until there is a leader.
	// checkCaughtUp, if not nil, returns an error while node lags behind, although it already serves reads.
	checkCaughtUp func(node int) error
	added         uint64 // added counts the writing clients so far, to give each its own session IDs.
}

// startFailoverClusters starts a cluster for each build and Raft log backend, and etcd if it is installed.
func (l *lab) startFailoverClusters() (clusters []*failoverCluster) {
	for _, raftLog := range []string{"bolt", "wal"} {
		for _, b := range l.builds {
			clusters = append(clusters, l.startFailoverNodes(b, raftLog))
		}
	}
	if l.installed("etcd", etcdPackage) {
		clusters = append(clusters, l.startFailoverEtcd())
	}
	for _, f := range clusters {
		f.repeatAt(f.leader(), func(ctx context.Context, c client) error {
			if err := c.add(ctx, knownID, knownData); err != errExists {
				return err
			}
			return nil
		})
	}
	return clusters
}

func (l *lab) startFailoverNodes(b build, raftLog string) *failoverCluster {
	s := l.startNodes(b, nodes, "-raft-log", raftLog)
	f := &failoverCluster{lab: l, name: b.name + " " + raftLog, isOurs: true, servers: s.servers}
	f.connect = func(node int) (client, error) {
		c, err := wireclient.New(s.nodes[node].Listen.String())
		return distcacheClient{c}, err
	}
	f.leader = func() int { return slices.Index(s.nodes, s.leader()) }
	f.checkCaughtUp = func(node int) error {
		goal, err := s.leader().Status(l.ctx)
		l.check(err)
		status, err := s.nodes[node].Status(l.ctx)
		if err == nil && status.Applied < goal.Commit {
			return errors.New(nodeName(node) + " has not caught up")
		}
		return err
	}
	return f
}

func (l *lab) startFailoverEtcd() *failoverCluster {
	network := delaynet.New(0)
	l.cleanup(network.Close)
	etcd, err := newEtcd(network, "etcd", l.tempDir())
	l.check(err)
	for _, p := range etcd.servers {
		l.start(p)
	}
	f := &failoverCluster{lab: l, name: "etcd", servers: etcd.servers}
	f.connect = func(node int) (client, error) { return dialEtcd(etcd.addresses[""][node]) }
	f.leader = func() (node int) {
		l.until(func() (err error) {
			node, err = etcd.leader(l.ctx)
			return err
		})
		return node
	}
	return f
}

// repeatAt calls request with a client of node until it succeeds.
func (f *failoverCluster) repeatAt(node int, request func(context.Context, client) error) {
	f.until(func() error {
		c, err := f.connect(node)
		if err != nil {
			return err
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(f.ctx, failoverTimeout)
		defer cancel()
		return request(ctx, c)
	})
}

// restart kills and starts node, and waits until it has caught up with the leader.
func (f *failoverCluster) restart(node int) {
	f.servers[node].Kill()
	f.check(f.servers[node].Start())
	f.repeatAt(node, readKnown)
	if f.checkCaughtUp != nil {
		f.until(func() error { return f.checkCaughtUp(node) })
	}
}
