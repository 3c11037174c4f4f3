package interop

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/resumecheck"
)

// A fleet simulates two machines that share TLS session ticket keys. On each machine, a dc_client delivers the keys to
// one TLS server of each kind.
type fleet struct {
	period   time.Duration // period is the time between two ticket key rotations. A ticket is valid for two periods.
	machines [2]*machine
}

type machine struct {
	up      sync.RWMutex // up is write-locked while the simulated machine boots.
	agent   *procs.Process
	dir     string // dir holds the machine's ticket key files. Like a tmpfs, it is emptied at each boot.
	servers []*tlsServer
}

type tlsServer struct {
	serverKind
	*procs.Process
	at *resumecheck.Server
}

// keysFile returns the path of the machine's ticket key file in raw format. The current encryption key comes first in
// the file.
func (m *machine) keysFile() string { return filepath.Join(m.dir, "raw") }

func newFleet(t *testing.T, f *testCluster, set string, every time.Duration, kinds ...serverKind) *fleet {
	leader := f.waitForLeader(t).Admin()
	defer leader.Close()
	testutil.OK(t, leader.CreateTickets(t.Context(), set, every, 2*every))
	fl := &fleet{period: every}
	for i := range fl.machines {
		fl.machines[i] = newMachine(t, f, fmt.Sprintf("agent %d of %s", i+1, set), set, kinds...)
	}
	return fl
}

// newMachine starts a dc_client with the given name, and one server of each kind that uses the key set.
func newMachine(t *testing.T, f *testCluster, name, set string, kinds ...serverKind) *machine {
	m := &machine{dir: testutil.ShortDir(t)}
	m.agent = f.nodes.Proxy(name, bin, "-private-tickets=false", // Caddy and the Go server read the keys.
		"-listen", "UNIX:"+filepath.Join(m.dir, "cache"), "-tickets", set+"=raw:"+m.keysFile())
	for _, k := range kinds {
		if k.needs != "" && testutil.InCI() {
			testutil.Needs(t, k.needs)
		}
		if k.needs == "" || isInstalled(k.needs) {
			s, flags := m.configureServer(t, k, set)
			m.servers = append(m.servers, s)
			m.agent.Command = append(m.agent.Command, flags...)
		}
	}
	t.Cleanup(func() { m.stop(t) })
	m.boot(t)
	return m
}

// configureServer writes the configuration file for a TLS server of kind k. It returns the server, not yet started, and
// the dc_client flags that deliver the named ticket key set to it.
func (m *machine) configureServer(t *testing.T, k serverKind, set string) (s *tlsServer, flags []string) {
	t.Helper()
	dir := t.TempDir()
	at, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	secret := make([]byte, 32)
	rand.Read(secret)
	keys, conf := filepath.Join(m.dir, k.format), filepath.Join(dir, "conf")
	fill := strings.NewReplacer("DIR", dir, "CONF", conf, "LISTEN", at[0], "PORT", port(at[0]), "OTHER", at[1],
		"PID", keys+".pid", "KEYS", keys, "SET", set, "CACHE", "UNIX:"+filepath.Join(m.dir, "cache"),
		"CERTIFICATE", certificateFile(), "PRIVATE", certificateKey(), "BOTH", bothFile(),
		"SECRET", base64.StdEncoding.EncodeToString(secret), "GOSERVER", goServer())
	testutil.OK(t, os.WriteFile(conf, []byte(strings.TrimSpace(fill.Replace(k.conf))+"\n"), 0o600))
	s = &tlsServer{k, &procs.Process{Name: k.name}, &resumecheck.Server{Address: at[0], Name: host}}
	for _, word := range k.command {
		s.Command = append(s.Command, fill.Replace(word))
	}
	if k.format != "" {
		target := set + "=" + k.format + ":" + keys
		if k.socket {
			target += "@" + filepath.Join(dir, "socket")
		}
		flags = append(flags, "-tickets", target)
	}
	if k.reloadCommand != "" {
		flags = append(flags, "-tickets-run", fill.Replace(k.reloadCommand))
	}
	return s, flags
}

// boot simulates a reboot after a power failure: it stops the machine's processes, deletes its key files, and starts
// the processes again.
func (m *machine) boot(t *testing.T) {
	t.Helper()
	m.up.Lock()
	defer m.up.Unlock()
	for _, s := range m.servers {
		// Stop the server gracefully, because killing its master process would orphan the worker processes.
		_ = s.Stop()
	}
	m.agent.Kill()
	old, err := filepath.Glob(m.dir + "/*")
	testutil.OK(t, err)
	for _, file := range old {
		testutil.OK(t, os.Remove(file))
	}
	testutil.OK(t, m.agent.Start())
	testutil.Eventually(t, m.agent.Name+" has started", func() bool {
		testutil.OK(t, m.agent.Died())
		return strings.Contains(m.agent.Log(), "msg=started")
	})
	for _, s := range m.servers {
		testutil.OK(t, s.Start())
	}
	for _, s := range m.servers {
		testutil.Eventually(t, s.Name+" issues tickets", func() bool {
			testutil.OK(t, s.Died())
			_, err := resumecheck.NewSession(t.Context(), s.at, resumecheck.Ticket13)
			return err == nil
		})
	}
}

func (m *machine) stop(t *testing.T) {
	for _, s := range m.servers {
		if t.Failed() {
			t.Logf("%s at %s: %s", s.Name, s.at.Address, s.Log())
		}
		_ = s.Stop()
	}
	if t.Failed() {
		t.Log(m.agent.Name, m.agent.Log())
	}
	m.agent.Kill()
}

// waitForRotations waits for the given number of rotations of the TLS ticket key, as seen on the first machine. After
// each rotation it waits another half period, so that the other machine also learns the next key.
func (fl *fleet) waitForRotations(t *testing.T, times int) {
	t.Helper()
	read := func() string {
		b, err := os.ReadFile(fl.machines[0].keysFile())
		testutil.OK(t, err)
		return string(b[:32])
	}
	for range times {
		before := read()
		testutil.Eventually(t, "the key changes", func() bool { return read() != before })
		time.Sleep(fl.period / 2)
	}
}

// waitForSameKeys waits until the servers on both machines encrypt session tickets with the same keys.
func (fl *fleet) waitForSameKeys(t *testing.T) {
	t.Helper()
	for k, s := range fl.machines[0].servers {
		other := fl.machines[1].servers[k]
		testutil.Eventually(t, "both servers of "+s.Name+" encrypt with the same key", func() bool {
			x, err := resumecheck.NewSession(t.Context(), s.at, resumecheck.Ticket13)
			if err != nil {
				return false
			}
			y, err := resumecheck.NewSession(t.Context(), other.at, resumecheck.Ticket13)
			if err != nil || !s.noKeyName && !bytes.Equal(x.KeyName(), y.KeyName()) {
				return false
			}
			ok, err := resumecheck.Resumes(t.Context(), other.at, x)
			return ok && err == nil
		})
	}
}

// keepAwake wakes the event loops of the fleet's servers until the test ends, as steady traffic would. The machines
// must not boot meanwhile.
//
// lighttpd checks its key file when the Unix time is a multiple of 64. It reads that time only at its first wakeup in
// each second of the monotonic clock. With one request per second, it therefore misses many of its checks.
func (fl *fleet) keepAwake(t *testing.T) {
	var wakers sync.WaitGroup
	t.Cleanup(wakers.Wait)
	for _, m := range fl.machines {
		for _, s := range m.servers {
			wakers.Go(func() {
				for tick := time.Tick(2 * time.Millisecond); t.Context().Err() == nil; <-tick {
					// SIGCHLD has no other effect. It fails only if the server has died, which the watch reports.
					_ = s.Signal(syscall.SIGCHLD)
				}
			})
		}
	}
}

// slowRotations returns the number of key rotations to test with lighttpd. The default is 1, because each rotation
// takes two and a half minutes.
func slowRotations(t *testing.T) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv("DISTCACHE_INTEROP_ROTATIONS"), "1"))
	testutil.OK(t, err)
	return n
}

// TestFleet checks that TLS servers on two machines resume each other's session tickets across ten key rotations.
// Meanwhile the cluster's leader is killed, one dc_client is suspended for two rotations, and one machine reboots.
//
// The test does not run in parallel with others. Its keys expire by the real clock, so sixteen servers must reload them
// within seconds.
func TestFleet(t *testing.T) {
	needs(t, "openssl")
	makeCertificate(t)
	f := newTestCluster(t, 3, 0)
	began := time.Now()
	slow := newFleet(t, f, "slow", 145*time.Second, lighttpd)
	slow.keepAwake(t)
	slowly := slow.watch(t)
	fl := newFleet(t, f, "quick", 15*time.Second, serverKinds...)
	fl.waitForSameKeys(t)
	w := fl.watch(t)

	fl.waitForRotations(t, 2)
	f.waitForLeader(t).Kill()
	fl.waitForRotations(t, 1)
	f.ensureRunning(t)

	var e freezeEvents
	thaw := freeze(t, fl.machines[1].agent)
	for i := range e.missed {
		fl.waitForRotations(t, 1)
		e.missed[i] = time.Now().Add(-fl.period / 2)
	}
	thaw()
	e.thawed = time.Now()
	fl.waitForRotations(t, 2)

	fl.machines[1].boot(t)
	fl.waitForRotations(t, 3)
	w.verify(t, e, 10)

	rotations := slowRotations(t)
	time.Sleep(time.Until(began.Add(time.Duration(rotations)*slow.period + 15*time.Second)))
	slowly.verify(t, freezeEvents{}, rotations)

	f.nodes.Kill()
	// Reboot a machine while the cluster is down, so that it has to generate its own ticket keys.
	fl.machines[1].boot(t)
	f.ensureRunning(t)
	fl.waitForSameKeys(t)
}

// goServer returns the path of the binary built from testdata/server.
func goServer() string { return filepath.Join(scratch, "server") }
