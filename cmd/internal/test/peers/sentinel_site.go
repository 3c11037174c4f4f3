package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
)

const masterName = "mymaster"

// The ports can be fixed, because each host has its own network namespace.
const (
	redisPort         = "6379"
	peerPort          = "7390"
	firstSentinelPort = 26379
)

// sentinelConfig is the format of a Sentinel's configuration file. After a split vote, the Sentinels wait for twice the
// failover-timeout, so its default of three minutes would be unfair to Valkey.
const sentinelConfig = `port %[1]s
sentinel monitor %[2]s %[3]s %[4]s 2
sentinel down-after-milliseconds %[2]s %[5]d
sentinel failover-timeout %[2]s 2000
`

// A sentinelSite is a client and three nodes of distcache or Valkey, each on its own host.
//
// Valkey's three Sentinels share a further host, which never fails. That is Valkey's best case: a client whose Sentinel
// is cut off together with the master does not learn of the failover. distcache's Sentinels are its nodes.
type sentinelSite struct {
	*lab
	router, clientHost, sentinelHost host
	nodeHosts                        []host
	sentinels                        []string // sentinels holds the addresses at which clients ask for the master.
}

func (l *lab) newSentinelSite() *sentinelSite {
	router, hosts := l.newHosts(2 + nodes)
	return &sentinelSite{lab: l, router: router, clientHost: hosts[0], sentinelHost: hosts[1], nodeHosts: hosts[2:]}
}

// newSentinelCluster returns one node for the addresses of each host. It does not start the nodes.
func newSentinelCluster(config daemons.Config, hosts []host) (daemons.Cluster, error) {
	// Unlike the flag, the variable is ignored by the releases that do not need it.
	config.Env = []string{"DC_SERVER_INSECURE_CLIENTS=true"}
	cluster, err := daemons.NewCluster(config, len(hosts))
	if err != nil {
		return nil, err
	}
	for i, h := range hosts {
		cluster[i].Peer = h.address(peerPort)
	}
	for i, h := range hosts {
		cluster[i].Flags("-cluster", cluster.Members(), "-insecure-peer",
			"-redis", h.address(redisPort), "-sentinel", masterName)
	}
	return cluster, nil
}

// startDistcache starts the nodes of b, and waits until each knows the leader.
func (s *sentinelSite) startDistcache(b build) {
	cluster, err := newSentinelCluster(s.serverConfig(b), s.nodeHosts)
	s.check(err)
	for i, h := range s.nodeHosts {
		n := cluster[i]
		n.Command = h.command(n.Command...)
		s.start(&n.Process)
		s.sentinels = append(s.sentinels, h.address(redisPort))
	}
	(&system{lab: s.lab, nodes: cluster}).leader()
}

// startValkey starts a master and two replicas with the given flags, and three Sentinels that detect a failure after
// downAfter. It waits until each Sentinel knows all the other processes. newValkey gives the reason for --hz.
func (s *sentinelSite) startValkey(downAfter time.Duration, flags []string) {
	master := s.nodeHosts[0]
	for i, h := range s.nodeHosts {
		command := h.command("valkey-server", "--port", redisPort, "--dir", s.tempDir(), "--protected-mode", "no",
			"--save", "", "--appendonly", "yes", "--repl-diskless-sync-delay", "0", "--hz", "100")
		if h != master {
			command = append(command, "--replicaof", master.ip, redisPort)
		}
		s.start(&procs.Process{Name: nodeName(i), Command: append(command, flags...)})
		s.awaitInfo(h.address(redisPort), "role:master|master_link_status:up")
	}
	for i := range nodes {
		port := strconv.Itoa(firstSentinelPort + i)
		file := filepath.Join(s.tempDir(), "sentinel.conf")
		text := fmt.Appendf(nil, sentinelConfig, port, masterName, master.ip, redisPort, downAfter.Milliseconds())
		s.check(os.WriteFile(file, text, 0o600))
		s.start(&procs.Process{Name: "sentinel", Command: s.sentinelHost.command("valkey-server", file, "--sentinel")})
		s.sentinels = append(s.sentinels, s.sentinelHost.address(port))
	}
	for _, address := range s.sentinels {
		s.awaitInfo(address, "slaves=2,sentinels=3")
	}
}

// directOptions returns the options for a client of the one server at address.
func (s *sentinelSite) directOptions(address string) *redis.Options {
	return &redis.Options{Addr: address, Dialer: s.clientHost.dial}
}

// awaitInfo waits until the response to INFO from the server at address matches the regular expression pattern.
func (s *sentinelSite) awaitInfo(address, pattern string) {
	client := redis.NewClient(s.directOptions(address))
	defer client.Close()
	want := regexp.MustCompile(pattern)
	s.until(func() error {
		info, err := client.Info(s.ctx).Result()
		if err == nil && !want.MatchString(info) {
			return fmt.Errorf("INFO at %s does not report %s", address, pattern)
		}
		return err
	})
}

// master returns the host of the master that the first Sentinel names.
func (s *sentinelSite) master() host {
	client := redis.NewSentinelClient(s.directOptions(s.sentinels[0]))
	defer client.Close()
	address, err := client.GetMasterAddrByName(s.ctx, masterName).Result()
	s.check(err)
	return s.nodeHosts[slices.IndexFunc(s.nodeHosts, func(h host) bool { return h.ip == address[0] })]
}
