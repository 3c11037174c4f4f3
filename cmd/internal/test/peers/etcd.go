package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/test/procs"
)

// etcdQuota is the maximum size of an etcd database, in bytes. Longer runs quickly exceed etcd's default of 2 GiB.
const etcdQuota = 8 << 30

// etcdConns is the number of connections per etcd node. All workers share them.
const etcdConns = 2

// newEtcd configures a three-node etcd cluster with its data under dir.
func newEtcd(n *delaynet.Network, program, dir string) (c contestant, err error) {
	free, public, err := n.Addresses(2 * nodes)
	if err != nil {
		return c, err
	}
	var members []string
	for i, peer := range public[nodes:] {
		members = append(members, nodeName(i)+"=http://"+peer)
	}
	for i := range nodes {
		name := nodeName(i)
		clients := "http://" + free[i]
		peers := "http://" + free[nodes+i]
		c.servers = append(c.servers, &procs.Process{Name: name, Command: []string{program,
			"--name", name, "--data-dir", filepath.Join(dir, name),
			"--listen-client-urls", clients, "--advertise-client-urls", "http://" + public[i],
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", "http://" + public[nodes+i],
			"--initial-cluster", strings.Join(members, ","), "--initial-cluster-state", "new",
			"--quota-backend-bytes", fmt.Sprint(etcdQuota), "--logger", "zap"}})
	}
	c.addresses = map[string][]string{"": public[:nodes]}
	c.connect = etcdConnector(etcdConns)(public[:nodes])
	c.leader = func(ctx context.Context) (int, error) { return etcdLeader(ctx, public[:nodes]) }
	return c, nil
}

// etcdLeader returns the index of the leader among the etcd nodes with the given addresses.
func etcdLeader(ctx context.Context, servers []string) (int, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: servers, Logger: zap.NewNop()})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for i, address := range servers {
		if status, err := c.Status(ctx, address); err != nil || status.Leader == status.Header.MemberId {
			return i, err
		}
	}
	return 0, errors.New("etcd has no leader")
}

// etcdConnector returns a value for the field kind.connect that opens at most perNode connections to each etcd node.
func etcdConnector(perNode int) func(servers []string) func(workers int) ([]client, error) {
	return func(servers []string) func(int) ([]client, error) {
		return connector(perNode, func(node, _ int) (client, error) { return dialEtcd(servers[node]) })
	}
}

func dialEtcd(address string) (client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + address}, Logger: zap.NewNop()})
	return etcdClient{c}, err
}

type etcdClient struct{ *clientv3.Client }

func (c etcdClient) add(ctx context.Context, id, data []byte) error {
	key := string(id)
	response, err := c.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, string(data))).
		Commit()
	switch {
	case err != nil:
		return err
	case !response.Succeeded:
		return errExists
	}
	return nil
}

func (c etcdClient) get(ctx context.Context, id []byte) ([]byte, error) {
	response, err := c.Get(ctx, string(id))
	switch {
	case err != nil:
		return nil, err
	case len(response.Kvs) == 0:
		return nil, errMissing
	}
	return response.Kvs[0].Value, nil
}
