package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/test/procs"
)

// newRedis configures a Redis master with two replicas, for workers that use go-redis.
func newRedis(n *delaynet.Network, program, dir string) (contestant, error) {
	c, master, err := newReplicated(n, program, dir)
	c.connect = func(workers int) ([]client, error) { return connectRedis(master, workers) }
	return c, err
}

// newReplicated configures a Redis or Valkey master, which is the first server, and its replicas. The master starts the
// initial replication immediately; by default it would wait 5 seconds for more replicas.
func newReplicated(n *delaynet.Network, program, dir string, flags ...string) (c contestant,
	masterAddress string, err error) {
	free, public, err := n.Addresses(nodes)
	if err != nil {
		return c, "", err
	}
	_, master, _ := strings.Cut(public[0], ":")
	for i, address := range free {
		_, port, _ := strings.Cut(address, ":")
		command := []string{program, "--bind", "127.0.0.1", "--port", port, "--dir", filepath.Join(dir, nodeName(i)),
			"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"}
		command = append(command, flags...)
		if i > 0 {
			command = append(command, "--replicaof", "127.0.0.1", master)
		}
		c.servers = append(c.servers, &procs.Process{Name: nodeName(i), Command: command})
	}
	c.ready = func(ctx context.Context) error { return replicated(ctx, free[0]) }
	c.addresses = map[string][]string{redisProtocol.flag: public}
	return c, public[0], nil
}

// replicated returns an error unless the Redis master reports that all its replicas are online.
func replicated(ctx context.Context, master string) error {
	c := newRedisClient(master, 1)
	defer c.Close()
	info, err := c.Info(ctx, "replication").Result()
	if err != nil {
		return err
	}
	if n := strings.Count(info, "state=online"); n != nodes-1 {
		return fmt.Errorf("only %d of %d Redis replicas are in sync with the master", n, nodes-1)
	}
	return nil
}

// newRedisClient returns a Redis client with retries disabled, because a retry would hide the unknown outcome of the
// first attempt.
func newRedisClient(master string, connections int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr:                     master,
		PoolSize:                 connections,
		MaxRetries:               -1,
		ReadTimeout:              requestTimeout,
		WriteTimeout:             requestTimeout,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// connectRedis returns one client of the Redis master, for all workers to share. The client pipelines concurrent reads,
// which triples their throughput. It sends writes on separate connections instead, so that Redis can cover them with
// one fsync. Pipelines of writes would each wait for the previous pipeline's fsync.
func connectRedis(master string, workers int) ([]client, error) {
	c := redisClient{Client: newRedisClient(master, workers)}
	c.reads = c.Client
	if workers > 1 {
		pipelined, err := c.AutoPipeline()
		if err != nil {
			_ = c.Close()
			return nil, err
		}
		c.reads = pipelined
	}
	return []client{c}, nil
}

type redisClient struct {
	*redis.Client
	reads redis.Cmdable
}

func (c redisClient) add(ctx context.Context, id, data []byte) error {
	stored, err := c.SetNX(ctx, string(id), data, sessionTimeout).Result()
	switch {
	case err != nil:
		return err
	case !stored:
		return errExists
	}
	return nil
}

func (c redisClient) get(ctx context.Context, id []byte) ([]byte, error) {
	data, err := c.reads.Get(ctx, string(id)).Bytes()
	if errors.Is(err, redis.Nil) {
		return nil, errMissing
	}
	return data, err
}
