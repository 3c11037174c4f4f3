package interop

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A program keeps in a store what all its instances share.
type program struct {
	name  string
	needs []string
	root  bool // starts only as root
	// store is the original of the store that the program asks, empty if there is none to compare with.
	store string
	// start makes an instance that finds its store at a place; nil if the program only runs while it is used.
	start func(t *testing.T, at endpoints) instance
	// visits are what users do with two instances, or with two places.
	visits func(t *testing.T, instances [2]string, places [2]endpoints) []*visit
}

// An instance of a program listens at an address: HOST:PORT, or the path of a socket.
type instance struct {
	procs.Process
	at string
}

func programs() []program {
	return []program{httpd("memcache"), httpd("redis"), nghttpx, nghttpxTickets, h2oSessions("BINARY"),
		h2oSessions("ASCII"), h2oTickets, stunnel, postfix, proftpd("memcache"), proftpd("redis"), phpMemcached,
		phpRedis, oauth2Proxy(),
		library("redis-py", "redis", "/usr/bin/python3", "/usr/share/doc/python3-redis"),
		library("pymemcache", "memcached", "/usr/bin/python3", "/usr/share/doc/python3-pymemcache"),
		library("redis-rb", "redis", "/usr/bin/ruby", "/usr/share/doc/ruby-redis"),
		library("dalli", "memcached", "/usr/bin/ruby", "/usr/share/doc/ruby-dalli"),
		goLibrary("go-redis", "redis"), goLibrary("gomemcache", "memcached")}
}

// Every program runs twice with the stores of two machines. All users come at the same time: what happens to the
// cluster happens to all of them.
func TestPrograms(t *testing.T) {
	needs(t, "openssl")
	t.Parallel()
	makeCertificate(t)
	buildOAuth2Proxy(t)
	our := newTestCluster(t, 3, 2)
	their := originals(t)
	var ours, theirs []*visit
	var all instanceGroup
	t.Cleanup(func() { all.stop(t) })
	for _, p := range programs() {
		t.Run(p.name, func(t2 *testing.T) {
			needs(t2, p.needs...)
			if p.root && os.Geteuid() != 0 {
				t2.Skip("it starts only as root")
			}
			our, at := [2]endpoints(our.places), their.place()
			opened := all.open(t, t2, p, our)
			if p.store != "" && their[p.store] != nil {
				theirs = append(theirs, all.open(t, t2, p, [2]endpoints{at, at})...)
			}
			ours = append(ours, opened...)
		})
	}

	forEachVisit(t, "what one instance has, the other finds", ours, (*visit).writeAndFind)
	t.Run("with the leader killed in between", func(t *testing.T) { checkLeaderFailure(t, our, ours) })
	t.Run("but not when the store has lost it", func(t *testing.T) { checkFlush(t, our, ours) })
	forEachVisit(t, "many at a time", ours, (*visit).runConcurrent)
	measureFrozenWaits(t, our, ours, their, theirs)
}

// Stores are the originals that ours are compared with, by the names of their protocols. Those that are not installed
// are missing.
type stores map[string]*procs.Process

func (s stores) place() (p endpoints) {
	for name, at := range map[string]*string{"memcached": &p.memcached, "redis": &p.redis} {
		if s[name] != nil {
			*at = "127.0.0.1:" + s[name].Command[len(s[name].Command)-1]
		}
	}
	return p
}

func originals(t *testing.T) stores {
	all := make(stores)
	at := freeEndpoints(t)
	for name, command := range map[string][]string{
		"memcached": {"memcached", "-u", "nobody", "-l", "127.0.0.1", "-U", "0", "-p", port(at.memcached)},
		"redis":     {"redis-server", "--bind", "127.0.0.1", "--save", "", "--port", port(at.redis)},
	} {
		if isInstalled(command[0]) {
			all[name] = &procs.Process{Name: name, Command: command}
			testutil.OK(t, all[name].Start())
			t.Cleanup(all[name].Kill)
		}
	}
	return all
}

// A crew is the instances that run until the test has ended.
type instanceGroup []*instance

// open starts a program with its stores at two places, and returns what its users do. A program that does not start is
// skipped: it does that without us.
func (c *instanceGroup) open(t, skipped *testing.T, p program, places [2]endpoints) []*visit {
	var at [2]string
	if p.start == nil {
		return p.visits(t, at, places)
	}
	var started instanceGroup
	for i := range at {
		one := p.start(t, places[i])
		at[i] = one.at
		testutil.OK(skipped, one.Start())
		started = append(started, &one)
	}
	*c = append(*c, started...)
	for _, one := range started {
		testutil.Eventually(skipped, one.Name+" listens at "+one.at, func() bool {
			if err := one.Died(); err != nil {
				skipped.Skipf("it does not start: %v", err)
			}
			c, err := net.Dial(network(one.at), one.at)
			if err == nil {
				c.Close()
			}
			return err == nil
		})
	}
	return p.visits(t, at, places)
}

// stop stops all at the same time, and shows their logs if the test has failed.
func (c instanceGroup) stop(t *testing.T) {
	var stopped sync.WaitGroup
	for _, one := range c {
		stopped.Go(func() { one.Stop() })
	}
	stopped.Wait()
	for _, one := range c {
		if log := one.Log(); t.Failed() {
			t.Logf("%s at %s:\n%s", one.Name, one.at, log[max(0, len(log)-1000):])
		}
	}
}

// network is tcp for HOST:PORT, and unix for the path of a socket.
func network(at string) string {
	if filepath.IsAbs(at) {
		return "unix"
	}
	return "tcp"
}

// port is the port of an address.
func port(at string) string { return strings.TrimPrefix(at, "127.0.0.1:") }
