package procs

import (
	"fmt"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// freezeTimeout limits how long Freeze waits for the threads of a process.
const freezeTimeout = time.Minute

// Freeze suspends the process until it gets SIGCONT. The kernel delivers SIGSTOP asynchronously, so on a busy machine
// the process may still serve a request after that signal was sent. On Linux, Freeze therefore returns only when every
// thread has stopped.
func (p *Process) Freeze() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for began := time.Now(); p.hasRunningThread(); time.Sleep(time.Millisecond) {
		if time.Since(began) > freezeTimeout {
			return fmt.Errorf("%s is still running %v after SIGSTOP", p.Name, freezeTimeout)
		}
	}
	return nil
}

// hasRunningThread reports whether /proc shows a thread of the process that has neither stopped nor exited.
func (p *Process) hasRunningThread() bool {
	threads, _ := procfs.AllThreads(p.Pid()) // The list is empty if the process has exited, or if there is no /proc.
	for _, thread := range threads {
		if stat, err := thread.Stat(); err == nil && stat.State != "T" && stat.State != "t" && stat.State != "Z" {
			return true
		}
	}
	return false
}
