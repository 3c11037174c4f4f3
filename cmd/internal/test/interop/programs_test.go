package interop

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A program describes a third-party program whose instances share state through memcached, Redis or sessiond.
type program struct {
	name  string
	needs []string
	root  bool // whether the program must run as root
	// install, if not nil, installs a program that Debian lacks.
	install func(t *testing.T)
	// store names the real server, "memcached" or "redis", against which distcache is compared. It is empty if there is
	// no comparison.
	store string
	// start prepares an instance of the program that uses the store at the given endpoints. It is nil for programs that
	// are not daemons.
	start func(t *testing.T, at endpoints) instance
	// visits returns the test scenarios for this program. Each scenario creates a user's state at one instance of the
	// program, and looks for it at the other. places holds the cache addresses that each instance uses.
	visits func(t *testing.T, instances [2]string, places [2]endpoints) []*visit
}

// An instance is one process of a third-party program, with its listen address: HOST:PORT or the path of a Unix socket.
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

// TestPrograms runs two instances of each third-party program, each with its own proxy, and checks that they share
// state through the cluster. All programs are exercised concurrently, so each injected failure affects them all.
func TestPrograms(t *testing.T) {
	needs(t, "openssl")
	t.Parallel()
	makeCertificate(t)
	our := newTestCluster(t, 3, 2)
	their := originals(t)
	var ours, theirs []*visit
	var all instanceGroup
	t.Cleanup(func() { all.stop(t) })
	for _, p := range programs() {
		t.Run(p.name, func(t2 *testing.T) {
			needs(t2, p.needs...)
			if p.install != nil {
				p.install(t2)
			}
			if p.root && os.Geteuid() != 0 {
				t2.Skip("this program must run as root")
			}
			our, at := [2]endpoints(our.places), their.place()
			opened := all.open(t, t2, p, our)
			if p.store != "" && their[p.store] != nil {
				theirs = append(theirs, all.open(t, t2, p, [2]endpoints{at, at})...)
			}
			ours = append(ours, opened...)
		})
	}

	forEachVisit(t, "instances share state", ours, (*visit).writeAndFind)
	t.Run("state survives a leader failure", func(t *testing.T) { checkLeaderFailure(t, our, ours) })
	t.Run("state is gone after a flush", func(t *testing.T) { checkFlush(t, our, ours) })
	forEachVisit(t, "concurrent users", ours, (*visit).runConcurrent)
	measureFrozenWaits(t, our, ours, their, theirs)
}

// stores holds the real memcached and Redis processes against which distcache is compared, keyed by protocol name.
// Servers that are not installed are absent.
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

// An instanceGroup is a list of program instances that run until the test ends.
type instanceGroup []*instance

// open starts two instances of the third-party program p, and returns the test scenarios for them. places holds each
// instance's cache addresses. If an instance fails to start, distcache is not at fault, so open calls testutil.Missing
// for the subtest given as the second argument.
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
				testutil.Missing(skipped, "the program did not start: %v", err)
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

// stop stops all instances concurrently, and prints their logs if the test has failed.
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

// network returns "unix" if at is an absolute path, and "tcp" otherwise.
func network(at string) string {
	if filepath.IsAbs(at) {
		return "unix"
	}
	return "tcp"
}

// port returns the port of an address of the form 127.0.0.1:PORT.
func port(at string) string { return strings.TrimPrefix(at, "127.0.0.1:") }
