package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/healthz"
	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// A secureDemo is three nodes and two proxies, with certificates and a seal key. They reach each other through relays,
// which record the traffic.
type secureDemo struct {
	*demo
	relays  []*relay
	servers []string // the nodes' addresses for the proxies
	proxies []*procs.Process
	sockets []string // of the proxies
	secrets [][]byte // that must be nowhere in the clear, but in the files for servers' ticket keys
}

// secure stores a session and makes ticket keys, and searches all that went over the network and all files for them.
func secure(d *demo) error {
	s := &secureDemo{demo: d}
	defer s.stop()
	id, data := rand.Text(), rand.Text()
	s.secrets = [][]byte{[]byte(data)}
	for _, step := range []func() error{
		s.makeKeys, s.startNodes, s.startProxies, s.check,
		func() error { return s.storeAndRead(id, strings.Repeat(data, 10), s.sockets...) },
		s.shareTicketKeys,
		func() error { return s.search([]byte(id)) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// tool runs a program and waits for its end.
func (s *secureDemo) tool(name string, args ...string) error {
	output, err := exec.CommandContext(s.ctx, filepath.Join(s.bin, name), args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, output)
	}
	return nil
}

// makeKeys makes a certificate for each machine, and a seal key.
func (s *secureDemo) makeKeys() error {
	ca := s.path("ca")
	if err := s.tool("dc_admin", "certs", "init", ca, "-name", "demo"); err != nil {
		return err
	}
	for _, who := range []string{"node n1", "node n2", "node n3", "client web1", "client web2"} {
		role, name, _ := strings.Cut(who, " ")
		if err := s.tool("dc_admin", "certs", "new", ca, role, name, "127.0.0.1"); err != nil {
			return err
		}
	}
	s.say("made a CA, certificates for three nodes and two web servers, and a seal key")
	return s.tool("dc_admin", "seal-key", s.path("seal.key"))
}

func (s *secureDemo) path(name string) string { return filepath.Join(s.dir, name) }

// relay makes a relay to an address, and returns the relay's own address.
func (s *secureDemo) relay(to string) (string, error) {
	r, err := newRelay(to)
	if err != nil {
		return "", err
	}
	s.relays = append(s.relays, r)
	return r.listener.Addr().String(), nil
}

func (s *secureDemo) startNodes() error {
	key, err := os.ReadFile(s.path("seal.key"))
	if err != nil {
		return err
	}
	var members []string
	for _, name := range []string{"n1", "n2", "n3"} {
		n, err := procs.NewServer(s.config(), name)
		if err != nil {
			return err
		}
		peer, err := s.relay(n.Peer)
		if err != nil {
			return err
		}
		clients := strings.TrimPrefix(n.Listen.String(), "IP:")
		server, err := s.relay(clients)
		if err != nil {
			return err
		}
		if n.Listen, err = wire.ParseAddress("TLS:" + clients); err != nil {
			return err
		}
		// Each node has a copy of the key, which it renews.
		if err := os.WriteFile(s.path(name+".key"), key, 0o600); err != nil {
			return err
		}
		members, s.servers = append(members, name+"="+peer), append(s.servers, "TLS:"+server)
		s.nodes = append(s.nodes, n)
	}
	for _, n := range s.nodes {
		n.Flags("-peer", n.Peer, "-cluster", strings.Join(members, ","), "-certs", s.path("ca/"+n.Name),
			"-seal", s.path(n.Name+".key"))
	}
	if _, err := s.start(); err != nil {
		return err
	}
	s.say("all that nodes and their clients say is encrypted, and all that nodes keep is sealed")
	return nil
}

// startProxies starts a proxy on each of two web servers.
func (s *secureDemo) startProxies() error {
	if err := os.Mkdir(s.path(memory), 0o700); err != nil {
		return err
	}
	for i, name := range []string{"web1", "web2"} {
		socket := "UNIX:" + s.path(name+".sock")
		order := append(s.servers[i:len(s.servers):len(s.servers)], s.servers[:i]...)
		p := &procs.Process{Name: name, Command: []string{filepath.Join(s.bin, "dc_client"),
			"-listen", socket, "-server", strings.Join(order, ","), "-certs", s.path("ca/" + name),
			"-tickets", "web=raw:" + s.ticketKeys(name)}}
		if err := p.Start(); err != nil {
			return err
		}
		s.proxies, s.sockets = append(s.proxies, p), append(s.sockets, socket)
	}
	s.say("started a proxy for each of two web servers")
	return nil
}

// check has dc_test check answers, through both proxies.
func (s *secureDemo) check() error {
	for i, socket := range s.sockets {
		p := s.proxies[i]
		var failed error
		if healthz.Await(s.ctx, func(context.Context) error {
			failed = s.tool("dc_test", "-connect", socket, "-ops", "1500", "-workers", "4")
			return failed
		}) != nil {
			return fmt.Errorf("%w\n%s says:\n%s", failed, p.Name, p.Log())
		}
		s.say("dc_test through %s: every answer was right", p.Name)
	}
	return nil
}

// memory is where the files for servers' ticket keys are: on real machines a file system in memory.
const memory = "memory"

func (s *secureDemo) ticketKeys(name string) string { return s.path(filepath.Join(memory, name)) }

// shareTicketKeys makes a set of ticket keys, and waits until both machines have it. The keys are secrets, as is what
// they are derived from.
func (s *secureDemo) shareTicketKeys() error {
	leader := s.nodes[0].Admin()
	defer leader.Close()
	if err := leader.CreateTickets(s.ctx, "web", 8*time.Hour, 24*time.Hour); err != nil {
		return err
	}
	var keys []byte
	if err := healthz.Await(s.ctx, func(context.Context) error {
		one, err := os.ReadFile(s.ticketKeys("web1"))
		other, err2 := os.ReadFile(s.ticketKeys("web2"))
		if keys = one; err == nil && err2 == nil && !bytes.Equal(one, other) {
			return errors.New("the machines have different ticket keys")
		}
		return errors.Join(err, err2)
	}); err != nil {
		return err
	}
	for key := range slices.Chunk(keys, 32) {
		s.secrets = append(s.secrets, key)
	}
	c, err := client.New(s.sockets[0])
	if err != nil {
		return err
	}
	defer c.Close()
	r, err := c.Load(s.ctx, []byte(store.OwnPrefix+"tickets\x00web"), true)
	if err != nil {
		return err
	}
	var set struct {
		Keys []struct {
			Secret []byte `json:"secret"`
		} `json:"keys"`
	}
	if err := json.Unmarshal(r.Value, &set); err != nil || len(set.Keys) == 0 {
		return fmt.Errorf("the set of ticket keys can't be read: %w", err)
	}
	for _, k := range set.Keys {
		s.secrets = append(s.secrets, k.Secret, []byte(base64.StdEncoding.EncodeToString(k.Secret)))
	}
	s.say("both web servers have the same keys for TLS session tickets")
	return nil
}

// stop ends all processes, and with them all connections.
func (s *secureDemo) stop() {
	s.killAll()
	for _, p := range s.proxies {
		p.Kill()
	}
}

// search stops everything, and searches all that was written and sent for the secrets.
func (s *secureDemo) search(id []byte) error {
	for _, n := range s.nodes { // so that the state files contain the session
		if _, err := n.Admin().Compact(s.ctx); err != nil {
			return err
		}
	}
	s.stop()
	var files, withID, size int
	var bad []string
	look := func(where string, b []byte) {
		size += len(b)
		if bytes.Contains(b, id) {
			withID++
		}
		if slices.ContainsFunc(s.secrets, func(secret []byte) bool { return bytes.Contains(b, secret) }) {
			bad = append(bad, where)
		}
	}
	err := filepath.WalkDir(s.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && e.Name() == memory {
			return fs.SkipDir
		}
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		files++
		look(path, b)
		return err
	})
	if err != nil {
		return err
	}
	s.say("searched %d files, %d KiB; the session's id, which is no secret, is in %d of them", files, size>>10, withID)
	if withID < len(s.nodes) {
		return errors.New("the session is not in the files of three nodes: the search looks in the wrong place")
	}
	size, withID = 0, 0
	for _, r := range s.relays {
		look("connections to "+r.to, r.recorded())
	}
	for _, n := range s.nodes {
		look("the log of "+n.Name, []byte(n.Log()))
	}
	for _, p := range s.proxies {
		look("the log of "+p.Name, []byte(p.Log()))
	}
	s.say("searched %d KiB of network traffic and logs", size>>10)
	if size < 100<<10 {
		return errors.New("hardly anything went over the network: the search looks in the wrong place")
	}
	if len(bad) > 0 || withID > 0 {
		return fmt.Errorf("a secret is in the clear in %s; the session's id is in %d relays or logs",
			strings.Join(bad, ", "), withID)
	}
	return nil
}
