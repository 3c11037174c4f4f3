package limits

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	memoryLimit = 256 << 20
	clients     = 100
	// replyTime is how long a client may wait for its reply, including the time to send 100 requests of 32 MiB.
	replyTime = 30 * time.Second
	// ownKey is a placeholder in requests. Each client replaces it with its own key of the same length.
	ownKey = "own___"
)

// A load is a request that all clients send at once.
type load struct {
	protocol, name string
	commands       []string // the names of the commands in the request
	// words is the text of a Redis test case, split into words. Placeholders among them, such as LIST, name values that
	// must be stored before the test.
	words   []string
	fails   bool   // fails is true if the request is expected to fail even when only one client sends it.
	setUp   string // setUp, unless it is empty, is a Redis command that stores further values before the test.
	request func() string
	// read reads the replies to n commands, and returns the error among them, if there is one.
	read func(r *bufio.Reader, n int) (refusal string, err error)
}

// A target is the system under test: a dc_server, optionally with a dc_client in front of it.
type target struct {
	dir       string // the directory of the Unix sockets
	processes []*procs.Process
}

// TestWalk checks that large requests cannot exhaust a process's memory. It sends each request from one client, which
// must be served, and then from 100 clients at once. Each of those must get a reply, and at least one must not be
// refused. No process may exceed its memory limit by more than 50%.
func TestWalk(t *testing.T) {
	if os.Getenv("DISTCACHE_LIMITS") == "" {
		t.Skip("run make limits")
	}
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client")
	testutil.OK(t, err)
	for _, program := range []string{"dc_server", "dc_client"} {
		t.Run(program, func(t *testing.T) {
			at := start(t, bin, program)
			for _, l := range slices.Concat(redisLoads(), memcachedLoads()) {
				t.Run(l.protocol+"/"+l.name, func(t *testing.T) { at.walk(t, l) })
			}
		})
	}
}

func start(t *testing.T, bin, program string, moreFlags ...string) *target {
	at := &target{dir: testutil.ShortDir(t)}
	run := func(name string, flags ...string) {
		flags = append(flags, "-memory-limit", strconv.Itoa(memoryLimit), "-allow-flush")
		flags = append(flags, moreFlags...)
		if name == program {
			flags = append(flags, "-redis", "UNIX:"+at.dir+"/redis", "-memcached", "UNIX:"+at.dir+"/memcached")
		}
		p := &procs.Process{Name: name, Env: []string{"GOGC=100"},
			Command: append([]string{filepath.Join(bin, name)}, flags...)}
		testutil.OK(t, p.Start())
		t.Cleanup(p.Kill)
		at.processes = append(at.processes, p)
	}
	run("dc_server", "-listen", "UNIX:"+at.dir+"/node", "-data", t.TempDir())
	if program == "dc_client" {
		run("dc_client", "-listen", "UNIX:"+at.dir+"/proxy", "-server", "UNIX:"+at.dir+"/node")
	}
	return at
}

// send sends a request on a new connection, and reads the replies.
func (at *target) send(l load, request ...string) (refusal string, err error) {
	c, err := net.Dial("unix", filepath.Join(at.dir, l.protocol))
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(replyTime))
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { // write errors are ignored here, because the read then fails too
		w := bufio.NewWriterSize(c, 256<<10) // A copy of the whole request per client could take gigabytes.
		for _, part := range request {
			w.WriteString(part)
		}
		w.Flush()
	})
	return l.read(bufio.NewReaderSize(c, 64<<10), len(l.commands))
}

// prepare deletes all data on the server, and then stores the values that test case l needs.
func (at *target) prepare(t *testing.T, l load) {
	commands := []string{fronttest.Command("FLUSHALL")}
	for _, word := range fixtureWords {
		if slices.Contains(l.words, word) || word == "STRING" && slices.Contains(l.words, "string") {
			commands = append(commands, fronttest.Command("RESTORE", keyOf(word), "0", payload(word)))
		}
	}
	switch l.commands[0] {
	case "keys", "scan", "randomkey":
		for i := range 6 {
			commands = append(commands, encodeRedis(fmt.Sprintf("mset 25000*%d%%,v", i)))
		}
	}
	if l.setUp != "" {
		commands = append(commands, l.setUp)
	}
	if l.protocol == "memcached" {
		commands = append(commands, fronttest.Command("SET", memcachedKey, strings.Repeat("x", 512<<10)))
	}
	testutil.Until(t, func() error { // the process may still be starting, or finishing the previous case
		for _, command := range commands {
			refusal, err := at.send(load{protocol: "redis", commands: []string{""}, read: readRedis}, command)
			if err != nil || refusal != "" {
				return fmt.Errorf("preparing: %s %v", refusal, err)
			}
		}
		return nil
	})
}

func (at *target) walk(t *testing.T, l load) {
	parts := strings.Split(l.request(), ownKey)
	send := func(client int) (string, error) {
		var request []string
		for _, part := range parts {
			request = append(request, fmt.Sprintf("own%03d", client), part)
		}
		if len(parts) > 10 {
			return at.send(l, strings.Join(request[1:], ""))
		}
		return at.send(l, request[1:]...)
	}
	stop := at.watchMemory()
	at.prepare(t, l)
	at.awaitIdle(t)
	alone, err := send(clients)
	if err != nil || l.protocol == "redis" && (alone != "") != l.fails || isBusy(alone) {
		t.Errorf("a single client got %q, %v", alone, err)
	}
	at.prepare(t, l)
	var wg sync.WaitGroup
	refusals, errs, began := make([]string, clients), make([]error, clients), time.Now()
	for i := range clients {
		wg.Go(func() { refusals[i], errs[i] = send(i) })
	}
	wg.Wait()
	took, peaks := time.Since(began), stop()
	served, busy, late := 0, 0, 0
	for i, refusal := range refusals {
		switch {
		case errs[i] != nil:
		case isBusy(refusal):
			busy++
		case strings.Contains(refusal, "no answer from the store"), strings.Contains(refusal, "temporary failure"):
			late++
		default:
			served++
		}
	}
	t.Logf("peak %v MiB; %d served, %d refused, %d timed out; %.1f s", peaks, served, busy, late, took.Seconds())
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		t.Errorf("%d clients got no reply: %v", clients-served-busy-late, errs[i])
		t.Log(at.processes[len(at.processes)-1].Log())
	}
	// Fail only if every client was refused. Timeouts are tolerated, because they depend on CPU speed.
	if busy == clients {
		t.Error("all clients were refused")
	}
	at.checkProcesses(t, peaks)
}

// checkProcesses fails the test if a process has died, or if its peak memory in MiB exceeds its limit by more than 50%.
func (at *target) checkProcesses(t *testing.T, peaks []int64) {
	for i, p := range at.processes {
		testutil.OK(t, p.Died())
		if peaks[i]<<20 > memoryLimit*3/2 {
			t.Errorf("%s used %d MiB", p.Name, peaks[i])
		}
	}
}

// awaitIdle waits until the server and the proxy stop using CPU. They may still be executing commands that timed out in
// the previous test case.
func (at *target) awaitIdle(t *testing.T) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for last, deadline := time.Duration(-1), time.Now().Add(replyTime); time.Now().Before(deadline); <-tick.C {
		var total time.Duration
		for _, p := range at.processes {
			u, err := p.Usage()
			testutil.OK(t, err)
			total += u.CPU
		}
		if total == last {
			return
		}
		last = total
	}
}

func isBusy(refusal string) bool {
	return strings.Contains(refusal, "too many large commands") || strings.Contains(refusal, "out of memory")
}

// watchMemory starts sampling the anonymous (not file-backed) memory of the target's processes. The returned function
// stops the sampling and returns each process's peak usage in MiB.
func (at *target) watchMemory() (stop func() []int64) {
	peaks, done := make([]int64, len(at.processes)), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			for i, p := range at.processes {
				if u, err := p.Usage(); err == nil {
					peaks[i] = max(peaks[i], u.Anon>>20)
				}
			}
			select {
			case <-tick.C:
			case <-done:
				return
			}
		}
	})
	return func() []int64 {
		close(done)
		wg.Wait()
		return peaks
	}
}

// readRedis reads n replies, and returns the first error among them.
func readRedis(r *bufio.Reader, n int) (refusal string, err error) {
	for range n {
		var reply workload.ErrorReply
		if err := workload.DiscardReply(r); err != nil && !errors.As(err, &reply) {
			return refusal, err
		}
		refusal = cmp.Or(refusal, string(reply))
	}
	return refusal, nil
}
