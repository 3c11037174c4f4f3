package main

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/test/procs"
)

// newNodes returns a constructor for a cluster of count dc_server nodes that serve the distcache, memcached and Redis
// protocols.
func newNodes(count int, flags ...string) constructor {
	return func(n *delaynet.Network, program, dir string) (c contestant, err error) {
		flags := append([]string{"-sessions", "0"}, flags...)
		cluster, err := n.NewCluster(program, dir, count, flags...)
		if err != nil {
			return c, err
		}
		free, public, err := n.Addresses(2 * count)
		if err != nil {
			return c, err
		}
		c.cluster = cluster
		c.addresses = map[string][]string{memcachedText.flag: public[:count], redisProtocol.flag: public[count:]}
		for i, s := range cluster {
			c.addresses[nativeProtocol.flag] = append(c.addresses[nativeProtocol.flag],
				strings.TrimPrefix(s.Listen.String(), "IP:"))
			s.Command = append(s.Command, memcachedText.flag, "IP:"+free[i], redisProtocol.flag, "IP:"+free[count+i])
			c.servers = append(c.servers, &s.Process)
		}
		c.connect = plainConnector(nativeProtocol, c.addresses[nativeProtocol.flag])
		return c, nil
	}
}

// newStandalone returns a function that configures one third-party server for the benchmark. The server speaks protocol
// p. The callback returns the server's arguments, given a port and a data directory.
func newStandalone(p protocol, command func(port, dir string) []string) constructor {
	return func(n *delaynet.Network, program, dir string) (c contestant, err error) {
		free, public, err := n.Addresses(1)
		if err != nil {
			return c, err
		}
		_, port, _ := strings.Cut(free[0], ":")
		name := nodeName(0)
		c.servers = []*procs.Process{{Name: name,
			Command: append([]string{program}, command(port, filepath.Join(dir, name))...)}}
		c.connect = plainConnector(p, public)
		return c, nil
	}
}

func memcachedFlags(port, _ string) []string {
	flags := []string{"-l", "127.0.0.1", "-p", port, "-U", "0", "-m", "1024", "-c", "20000"}
	if os.Geteuid() == 0 {
		flags = append(flags, "-u", "root") // memcached refuses to run as root without -u
	}
	return flags
}

func redisFlags(more ...string) func(port, dir string) []string {
	return func(port, dir string) []string {
		return append([]string{"--bind", "127.0.0.1", "--port", port, "--dir", dir, "--save", ""}, more...)
	}
}
