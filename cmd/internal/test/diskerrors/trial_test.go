//go:build linux && amd64

package diskerrors

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A trial is one run of a case, or the preparation of a template.
type trial struct {
	testCase
	t     *testing.T
	bin   string
	dir   string   // dir has the faulty disk in its subdirectory "disk".
	peers []string // peers holds three addresses that no other trial uses meanwhile.
	disk  *syscallfault.Disk
	node  *node // node is n1, whose data directory is on the faulty disk.

	ledger     *ledger.Ledger
	backedUpAt int64 // backedUpAt is the ledger's moment at which the template's backup was taken.
	random     *rand.Rand
	changes    int // changes counts the calls of node.change.

	processes []*procs.Process // processes holds all programs that have been started.
	wasLoud   bool             // wasLoud is true once a command or a write has failed, or a node has stopped.
	verdict   string           // verdict is what went wrong, if anything.
}

// An outcome is the result of a trial.
type outcome struct {
	wasReached, wasLoud, isWrong bool
	calls                        []syscallfault.Point
	logs                         string
}

// run runs c as a subtest of t.
func (l *lab) run(t *testing.T, c testCase, peers []string) (o outcome) {
	t.Run(c.String(), func(t *testing.T) {
		tr := l.newTrial(t, c, peers)
		defer func() {
			o = tr.close()
			if o.isWrong {
				// The testing package prints failures only after the last case.
				fmt.Printf("wrong: %s\n    make disk-errors CASE='%s'\n", tr.verdict, c)
				t.Logf("repeat with: make disk-errors CASE='%s'\n%s", c, o.logs)
			}
		}()
		l.templates[c.templateKey()].copyTo(tr)
		c.activity.run(tr)
	})
	return o
}

func (l *lab) newTrial(t *testing.T, c testCase, peers []string) *trial {
	dir, err := os.MkdirTemp(l.dir, "")
	testutil.OK(t, err)
	tr := &trial{testCase: c, t: t, bin: l.bin, dir: dir, peers: peers, random: rand.New(rand.NewPCG(1, 0))}
	attic := filepath.Join(dir, "attic")
	testutil.OK(t, os.Mkdir(attic, 0o700))
	testutil.OK(t, os.Mkdir(tr.onDisk(""), 0o700))
	tr.disk = syscallfault.New(tr.onDisk(""), attic, c.fault)
	tr.node = tr.newNode("n1", tr.onDisk("n1"))
	return tr
}

// onDisk returns the path of a file on the faulty disk.
func (tr *trial) onDisk(name string) string { return filepath.Join(tr.dir, "disk", name) }

// isAlarm reports whether no failed system call justifies a line of a program's output. A node cannot tell a failed
// read from a bad sector, so it may call its state file damaged for that reason.
func isAlarm(line string) bool {
	isCrash := strings.HasPrefix(line, "panic:") || strings.HasPrefix(line, "fatal error:")
	isDamage := strings.Contains(line, "state file is damaged") && !strings.Contains(line, "the disk can't read")
	return isCrash || isDamage || strings.Contains(line, "please report this bug")
}

// close ends the trial's processes, checks their output, and removes its files.
func (tr *trial) close() outcome {
	var logs strings.Builder
	for _, p := range tr.processes {
		p.Kill()
		fmt.Fprintf(&logs, "--- %s\n%s\n", p.Name, p.Log())
	}
	for line := range strings.SplitSeq(logs.String(), "\n") {
		if isAlarm(line) {
			tr.errorf("a program says: %s", line)
		}
	}
	if err := tr.disk.Close(); err != nil {
		tr.errorf("the model of the disk has failed: %v", err)
	}
	if err := os.RemoveAll(tr.dir); err != nil {
		tr.errorf("%v", err)
	}
	return outcome{wasReached: tr.disk.HasFailed(), wasLoud: tr.wasLoud, isWrong: tr.t.Failed(), calls: tr.disk.Calls(),
		logs: logs.String()}
}

// errorf records a wrong outcome.
func (tr *trial) errorf(format string, args ...any) {
	tr.t.Helper()
	tr.t.Errorf(format, args...)
	if tr.verdict == "" {
		tr.verdict = fmt.Sprintf(format, args...)
	}
}

// fatalf is like errorf, but also ends the trial.
func (tr *trial) fatalf(format string, args ...any) {
	tr.t.Helper()
	tr.errorf(format, args...)
	tr.t.FailNow()
}

// must ends the trial if err is not nil.
func (tr *trial) must(err error) {
	tr.t.Helper()
	if err != nil {
		tr.fatalf("%v", err)
	}
}

// succeeded reports whether err is nil. It is the result of an operation that only the fault may make fail.
func (tr *trial) succeeded(err error) bool {
	tr.t.Helper()
	if err != nil && !tr.disk.HasFailed() {
		tr.fatalf("before any fault: %v", err)
	}
	tr.wasLoud = tr.wasLoud || err != nil
	return err == nil
}

// await polls until done returns true. what describes the event.
func (tr *trial) await(what string, done func() bool) {
	tr.t.Helper()
	began := time.Now()
	for !done() {
		if time.Since(began) > testutil.Timeout {
			tr.dumpGoroutines()
			tr.fatalf("a hang while waiting for %s", what)
		}
		time.Sleep(min(5*time.Millisecond+time.Since(began)/3, 200*time.Millisecond))
	}
}

// dumpGoroutines makes the running programs print their goroutines, and exit.
func (tr *trial) dumpGoroutines() {
	ctx, cancel := context.WithTimeout(tr.t.Context(), testutil.Timeout)
	defer cancel()
	for _, p := range tr.processes {
		if p.Running() && p.Signal(syscall.SIGQUIT) == nil {
			_, _ = p.Wait(ctx)
		}
	}
}

// chooses makes the nth of several arbitrary choices. Its result depends only on the case.
func (tr *trial) chooses(n int) bool {
	return crc32.ChecksumIEEE([]byte(tr.testCase.String()))>>n&1 == 1
}

// settle ends the fault. A node that still runs must then have the right data, and accept writes again.
func (tr *trial) settle() {
	tr.disk.Heal()
	n := tr.node
	if !tr.disk.HasFailed() {
		return
	}
	tr.await("the node to accept writes again, or to stop", func() bool { return !n.isRunning() || n.change() == nil })
	if found, err := n.read(); err == nil {
		tr.check("before a restart", found)
	}
}

// judge ends the fault, restarts the machine, and compares the node with the ledger. It leaves the node running.
func (tr *trial) judge() {
	tr.settle()
	n := tr.node
	if tr.chooses(0) {
		n.kill()
	} else {
		n.stop()
	}
	// Each fsync fails with both errors. After EIO, the power fails at once. After ENOSPC, another process first reads
	// the pages that are only in the page cache, and builds on them.
	if tr.disk.HasFailedSync() && tr.fault.Errno == syscall.ENOSPC && tr.fault.Mode != syscallfault.Cut {
		n.checkStart("after a restart")
		n.kill()
	}
	tr.must(tr.disk.Reboot())
	n.isFaulty = false
	n.checkStart("after a power cut")
}

// check ends the trial unless found, which a client has just read, is a possible result of the ledger's writes.
func (tr *trial) check(when string, found map[string]string) {
	tr.t.Helper()
	if err := tr.ledger.Check(found, tr.ledger.Now()); err != nil {
		tr.fatalf("%s, %v", when, err)
	}
	tr.ledger.Confirm(found)
}

// startProcess starts a program. If isFaulty is false, the disk neither sees nor fails its calls.
func (tr *trial) startProcess(isFaulty bool, name, program string, args ...string) *procs.Process {
	p := &procs.Process{Name: name, Command: append([]string{filepath.Join(tr.bin, program)}, args...)}
	if isFaulty {
		p.Prepare = tr.disk.Attach
	}
	tr.must(p.Start())
	tr.processes = append(tr.processes, p)
	return p
}

// exitOf waits until p has exited. If p has failed, it returns an error with the last line of its output.
func (tr *trial) exitOf(p *procs.Process) error {
	tr.t.Helper()
	tr.await(p.Name+" to exit", func() bool { return !p.Running() })
	if status, _ := p.Wait(context.Background()); status != 0 {
		log := p.Log()
		return fmt.Errorf("%s exits with status %d: %s", p.Name, status, log[strings.LastIndex(log, "\n")+1:])
	}
	return nil
}
