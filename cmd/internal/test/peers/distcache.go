package main

import (
	"context"
	"errors"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
)

// distcacheConns is the number of connections per dc_server node. All workers share them.
const distcacheConns = 1

// newDistcache returns a function that configures a dc_server cluster with the given Raft log backend. It disables the
// limit on cached sessions, because the other benchmarked servers have none.
func newDistcache(log string) constructor {
	return func(n *delaynet.Network, program, dir string) (c contestant, err error) {
		cluster, err := n.NewCluster(program, dir, nodes, "-raft-log", log, "-sessions", "0")
		c.cluster = cluster
		for _, s := range cluster {
			c.servers = append(c.servers, &s.Process)
		}
		c.connect = connector(distcacheConns, func(node, workers int) (client, error) {
			c, err := wireclient.Dial(cluster[node].Listen.String(),
				wireclient.WithTimeout(requestTimeout), wireclient.WithMaxInFlight(workers))
			return distcacheClient{c}, err
		})
		return c, err
	}
}

type distcacheClient struct{ *wireclient.Client }

func (c distcacheClient) add(ctx context.Context, id, data []byte) error {
	err := c.Add(ctx, id, data, sessionTimeout)
	if errors.Is(err, wire.MatchingSession) {
		return errExists
	}
	return err
}

func (c distcacheClient) get(ctx context.Context, id []byte) ([]byte, error) {
	data, err := c.Get(ctx, id)
	if errors.Is(err, wire.NotOK) {
		return nil, errMissing
	}
	return data, err
}
