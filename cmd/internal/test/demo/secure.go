package main

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/wire/client"
)

// A secureDemo is a cluster of three nodes and two proxies that uses TLS and encryption at rest. The processes reach
// each other through relays, which record the traffic.
type secureDemo struct {
	*demo
	relays  []*relay
	servers []string // servers lists the addresses at which the proxies reach the nodes.
	sockets []string // sockets lists the addresses on which the proxies listen.
	// secrets holds the values that must not appear in plaintext anywhere, except in the TLS ticket key files.
	secrets [][]byte
}

// secure stores a session and creates TLS ticket keys. It then checks that neither appears in plaintext in network
// traffic or in the cluster's files.
func secure(d *demo) error {
	s := &secureDemo{demo: d}
	id, data := rand.Text(), rand.Text()
	s.secrets = [][]byte{[]byte(data)}
	err := d.runSteps(
		step{"make the certificates and the seal key", s.makeKeys},
		step{"start the nodes", s.startSecureNodes},
		step{"start the proxies", s.startProxies},
		step{"run dc_test", s.check},
		step{"store and read a session", func() error { return s.storeAndRead(id, strings.Repeat(data, 10)) }},
		step{"share ticket keys", s.shareTicketKeys},
		step{"search for plaintext", func() error { return s.search([]byte(id)) }},
	)
	if err != nil {
		return err
	}
	fmt.Println("\nPASSED: no session data or ticket key was found in plaintext, on the network or on disk.")
	return nil
}

// storeAndRead adds a session through the first proxy, and reads it through the others.
func (s *secureDemo) storeAndRead(id, data string) error {
	for i, socket := range s.sockets {
		c, err := client.Dial(socket)
		if err != nil {
			return err
		}
		defer c.Close()
		name := s.proxies[i].Name
		if i == 0 {
			if err := c.Add(s.ctx, []byte(id), []byte(data), time.Hour); err != nil {
				return fmt.Errorf("adding a session through %s: %w", name, err)
			}
			s.logf("added a session through %s", name)
			continue
		}
		got, err := c.Get(s.ctx, []byte(id))
		if err != nil || string(got) != data {
			return fmt.Errorf("reading the session through %s: %d bytes, %v", name, len(got), err)
		}
		s.logf("read it through %s", name)
	}
	return nil
}

// makeKeys creates a certificate for each machine, and the seal key that encrypts the data at rest.
func (s *secureDemo) makeKeys() error {
	ca := s.path("ca")
	if err := s.runTool("dc_admin", "certs", "init", ca, "-name", "demo"); err != nil {
		return err
	}
	for _, who := range []string{"node n1", "node n2", "node n3", "client web1", "client web2"} {
		role, name, _ := strings.Cut(who, " ")
		if err := s.runTool("dc_admin", "certs", "new", ca, role, name, "127.0.0.1"); err != nil {
			return err
		}
	}
	s.logf("made a CA, certificates for three nodes and two web servers, and a seal key")
	return s.runTool("dc_admin", "seal-key", s.path("seal.key"))
}

// startRelay starts a recording relay that forwards to the address to, and returns the address of the relay.
func (s *secureDemo) startRelay(to string) (string, error) {
	r, err := newRelay(to)
	if err != nil {
		return "", err
	}
	s.relays = append(s.relays, r)
	return r.listener.Addr().String(), nil
}

func (s *secureDemo) startSecureNodes() error {
	key, err := os.ReadFile(s.path("seal.key"))
	if err != nil {
		return err
	}
	var members []string
	for _, name := range []string{"n1", "n2", "n3"} {
		n, err := daemons.NewServer(s.config(), name)
		if err != nil {
			return err
		}
		peer, err := s.startRelay(n.Peer)
		if err != nil {
			return err
		}
		clients := strings.TrimPrefix(n.Listen.String(), "IP:")
		server, err := s.startRelay(clients)
		if err != nil {
			return err
		}
		if err := n.UseTLS(); err != nil {
			return err
		}
		// Each node needs its own copy of the key file, because it rewrites the file.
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
	if _, err := s.startNodes(); err != nil {
		return err
	}
	s.logf("all connections use TLS, and the data on disk are sealed (encrypted)")
	return nil
}

// startProxies starts a proxy on each of two web servers.
func (s *secureDemo) startProxies() error {
	if err := os.Mkdir(s.path(ticketDir), 0o700); err != nil {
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
	s.logf("started a proxy for each of two web servers")
	return nil
}

// check runs dc_test through each proxy to verify the responses.
func (s *secureDemo) check() error {
	for i, socket := range s.sockets {
		p := s.proxies[i]
		args := []string{"-connect", socket, "-ops", "1500", "-workers", "4"}
		err := s.retry(func() error { return s.runTool("dc_test", args...) })
		if err != nil {
			return fmt.Errorf("%w\nlog of %s:\n%s", err, p.Name, p.Log())
		}
		s.logf("dc_test through %s: every response was correct", p.Name)
	}
	return nil
}

// ticketDir is the directory of the web servers' ticket key files. In production it would be on a tmpfs.
const ticketDir = "memory"

func (s *secureDemo) ticketKeys(name string) string { return s.path(filepath.Join(ticketDir, name)) }

// shareTicketKeys creates a set of TLS ticket keys, and waits until both proxies have written the keys to files. It
// adds the keys to s.secrets, together with the secrets from which they are derived.
func (s *secureDemo) shareTicketKeys() error {
	leader := s.nodes[0].Admin()
	defer leader.Close()
	if err := leader.CreateTickets(s.ctx, "web", 8*time.Hour, 24*time.Hour); err != nil {
		return err
	}
	var keys []byte
	if err := s.retry(func() error {
		one, err := os.ReadFile(s.ticketKeys("web1"))
		other, err2 := os.ReadFile(s.ticketKeys("web2"))
		keys = one
		if err == nil && err2 == nil && !bytes.Equal(one, other) {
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
	r, err := c.Load(s.ctx, []byte(internalkey.Prefix+"tickets\x00web"), true)
	if err != nil {
		return err
	}
	var set struct {
		Keys []struct {
			Secret []byte `json:"secret"`
		} `json:"keys"`
	}
	if err := json.Unmarshal(r.Value, &set); err != nil || len(set.Keys) == 0 {
		return fmt.Errorf("cannot decode the set of ticket keys: %w", err)
	}
	for _, k := range set.Keys {
		s.secrets = append(s.secrets, k.Secret, []byte(base64.StdEncoding.EncodeToString(k.Secret)))
	}
	s.logf("both web servers have the same keys for TLS session tickets")
	return nil
}

// search kills all processes, and searches their files, logs and network traffic for the secrets.
func (s *secureDemo) search(id []byte) error {
	for _, n := range s.nodes { // compact each node, so that the cached session also reaches its state file
		if _, err := n.Admin().Compact(s.ctx); err != nil {
			return err
		}
	}
	s.killAll()
	var files, withID, size int
	var bad []string
	scan := func(where string, b []byte) {
		size += len(b)
		if bytes.Contains(b, id) {
			withID++
		}
		if slices.ContainsFunc(s.secrets, func(secret []byte) bool { return bytes.Contains(b, secret) }) {
			bad = append(bad, where)
		}
	}
	err := filepath.WalkDir(s.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && e.Name() == ticketDir {
			return fs.SkipDir
		}
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		files++
		scan(path, b)
		return err
	})
	if err != nil {
		return err
	}
	s.logf("searched %d files, %d KiB; the session's id, which is not secret, is in %d of them",
		files, size>>10, withID)
	if withID < len(s.nodes) {
		return errors.New("the session is not in the files of three nodes: the search looks in the wrong place")
	}
	size, withID = 0, 0
	for _, r := range s.relays {
		scan("connections to "+r.to, r.recorded())
	}
	for _, n := range s.nodes {
		scan("the log of "+n.Name, []byte(n.Log()))
	}
	for _, p := range s.proxies {
		scan("the log of "+p.Name, []byte(p.Log()))
	}
	s.logf("searched %d KiB of network traffic and logs", size>>10)
	if size < 100<<10 {
		return errors.New("too little network traffic was recorded: the search looks in the wrong place")
	}
	if len(bad) > 0 || withID > 0 {
		return fmt.Errorf("a secret appears in plaintext in %s; the session's id is in %d relays or logs",
			strings.Join(bad, ", "), withID)
	}
	return nil
}
