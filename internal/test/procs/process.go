// Package procs runs programs as child processes, and can start, stop, kill and restart them. It also finds free ports
// for them, and measures their CPU time and memory.
package procs

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/realclock"
)

const (
	maxLogBytes = 64 << 10 // maxLogBytes is how many bytes of a process's most recent output are kept.
	stopTimeout = 30 * time.Second
)

// A Process is a child process that can be started and stopped repeatedly. On Linux it is killed when the parent
// process exits.
type Process struct {
	Name    string
	Command []string
	// Env holds additional environment variables for the process. The process also inherits this process's environment,
	// except for the ETCD* and DC_SERVER_* variables.
	Env []string
	// Prepare, if not nil, is called on the thread that then starts the process. It may change what the process
	// inherits from that thread, which is not used for anything else afterwards.
	Prepare func() error

	cmd    *exec.Cmd
	exited chan struct{}
	log    *tailBuffer
}

// Start starts the process. It does not wait for the process to become ready.
func (p *Process) Start() error {
	if p.Running() {
		return fmt.Errorf("%s is already running", p.Name)
	}
	cmd, log := exec.Command(p.Command[0], p.Command[1:]...), &tailBuffer{}
	cmd.Env = append(filterEnv(os.Environ()), p.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = dieWithParent()
	started := make(chan error)
	exited := make(chan struct{})
	prepare := p.Prepare
	go func() {
		defer close(exited)
		// The child dies with the thread that starts it. Reserve that thread, so that no other goroutine can end it.
		runtime.LockOSThread()
		if prepare == nil {
			defer runtime.UnlockOSThread()
		} else if err := prepare(); err != nil {
			started <- err
			return
		}
		err := cmd.Start()
		started <- err
		if err == nil {
			cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	p.cmd = cmd
	p.log = log
	p.exited = exited
	return nil
}

// filterEnv returns the given environment without the variables that would configure etcd or dc_server.
func filterEnv(all []string) []string {
	return slices.DeleteFunc(all, func(v string) bool {
		return strings.HasPrefix(v, "ETCD") || strings.HasPrefix(v, "DC_SERVER_")
	})
}

// Running reports whether the process has been started and has not exited.
func (p *Process) Running() bool {
	if p.exited == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Kill sends SIGKILL and waits for the process to exit. It does nothing if the process is not running.
func (p *Process) Kill() {
	if p.Running() {
		p.cmd.Process.Kill()
		<-p.exited
	}
}

// KillOnCleanup kills the process when the test ends. If the test failed, it logs the output of the process.
func (p *Process) KillOnCleanup(t testing.TB) {
	t.Helper()
	realclock.Check(t)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("output of %s:\n%s", p.Name, p.Log())
		}
	})
}

// Stop sends SIGTERM and waits for the process to exit. It returns an error if the process exits with a failure, or has
// to be killed because it did not exit within stopTimeout.
func (p *Process) Stop() error {
	if !p.Running() {
		return nil
	}
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.exited:
	case <-time.After(stopTimeout):
		p.Kill()
		return fmt.Errorf("%s did not stop within %v", p.Name, stopTimeout)
	}
	if p.cmd.ProcessState.ExitCode() != 0 && !p.killedBeforeStartup() {
		return p.Died()
	}
	return nil
}

// killedBeforeStartup reports whether SIGTERM killed the process before it had installed its signal handler. That can
// happen if Stop directly follows Start. A process that has printed nothing is assumed not to have got that far.
func (p *Process) killedBeforeStartup() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGTERM && p.Log() == ""
}

// Signal sends sig to the process.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Wait waits for the process to exit and returns its exit status, or -1 if a signal killed it.
func (p *Process) Wait(ctx context.Context) (int, error) {
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode(), nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// Died returns nil if the process is running. Otherwise it returns an error with the exit status and the last output of
// the process.
func (p *Process) Died() error {
	if p.Running() {
		return nil
	}
	return fmt.Errorf("%s has exited: %v\n%s", p.Name, p.cmd.ProcessState, p.Log())
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Log returns the last 64 KiB of the standard output and standard error of the process since its most recent start.
func (p *Process) Log() string {
	if p.log == nil {
		return ""
	}
	return p.log.String()
}

// A tailBuffer is an io.Writer that keeps only the last maxLogBytes bytes written to it. It is safe for concurrent use.
type tailBuffer struct {
	mu  sync.Mutex
	buf []byte
}

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, p...)
	if n := len(t.buf) - maxLogBytes; n > 0 {
		t.buf = append(t.buf[:0], t.buf[n:]...)
	}
	return len(p), nil
}

func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.TrimRight(t.buf, "\n"))
}
