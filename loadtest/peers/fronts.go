package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/loadtest"
)

// newNodes returns a constructor for a cluster of count dc_server nodes that serve the distcache, memcached and Redis
// protocols.
func newNodes(count int, flags ...string) func(program, dir string) (contestant, error) {
	return func(program, dir string) (c contestant, err error) {
		flags := append([]string{"-sessions", "0"}, flags...)
		cluster, err := procs.NewCluster(procs.Config{Program: []string{program}, Dir: dir}, count, flags...)
		if err != nil {
			return c, err
		}
		free, err := procs.FreeAddresses(2 * count)
		if err != nil {
			return c, err
		}
		c.addresses = map[string][]string{memcachedText.flag: free[:count], redisProtocol.flag: free[count:]}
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
func newStandalone(p protocol, command func(port, dir string) []string) func(program, dir string) (contestant, error) {
	return func(program, dir string) (c contestant, err error) {
		free, err := procs.FreeAddresses(1)
		if err != nil {
			return c, err
		}
		_, port, _ := strings.Cut(free[0], ":")
		name := nodeName(0)
		c.servers = []*procs.Process{{Name: name,
			Command: append([]string{program}, command(port, filepath.Join(dir, name))...)}}
		c.connect = plainConnector(p, free)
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

// runInterleaved runs the benchmark that the flag -fronts selects. It keeps all servers running and measures them in
// short alternating periods, so that background load on the machine affects them equally.
func (b *bench) runInterleaved(ctx context.Context) error {
	farms := make(map[string]*serverGroup)
	defer func() {
		for _, f := range farms {
			f.stop()
		}
	}()
	participants := make([]*participant, len(b.entrants))
	for i, e := range b.entrants {
		name := cmp.Or(e.group, e.name)
		f := farms[name]
		if f == nil {
			dir := filepath.Join(b.dir, name)
			err := os.Mkdir(dir, 0o700)
			if err == nil {
				f, err = startServers(ctx, e, dir, "")
			}
			if err != nil {
				return err
			}
			farms[name] = f
		}
		mine := *f
		if mine.name = e.name; f.addresses != nil {
			mine.connect = plainConnector(e.speaks, f.addresses[e.speaks.flag])
		}
		participants[i] = &participant{&mine, make(map[int]*loadtest.Bench)}
	}
	for round := range int(b.o.rounds) {
		b.logf("round %d of %d", round+1, b.o.rounds)
		for _, w := range b.o.workloads {
			for i := range participants {
				if round%2 == 1 { // reverse the order, so that no contestant always follows the same one
					i = len(participants) - 1 - i
				}
				m, err := b.runWorkload(ctx, participants[i], w)
				if err != nil {
					return err
				}
				b.samples = append(b.samples, sample{round, participants[i].name, w, newMetrics(m)})
			}
		}
	}
	return nil
}

// A participant is a group of running servers under benchmark, with one load generator for each session size.
type participant struct {
	*serverGroup
	loads map[int]*loadtest.Bench
}
