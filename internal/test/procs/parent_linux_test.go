package procs

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestProcessOutlivesTheCallersThread checks that a process survives the thread that has called Start. The Go runtime
// ends a thread when a goroutine that is locked to it returns.
func TestProcessOutlivesTheCallersThread(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		p := &Process{Name: "sleep", Command: []string{"sleep", "600"}}
		p.KillOnCleanup(t)
		var err error
		onTemporaryThread(func() { err = p.Start() })
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Stop(); err != nil {
			t.Fatal(err)
		}
		if signal := p.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); signal != syscall.SIGTERM {
			t.Errorf("the process was %v, want terminated by Stop", signal)
		}
	})
}

// onTemporaryThread calls f on another thread, and waits until that thread has exited.
func onTemporaryThread(f func()) {
	thread := make(chan int)
	go func() {
		runtime.LockOSThread()
		defer close(thread)
		if syscall.Gettid() == os.Getpid() { // The main thread never exits, so hold it while another thread calls f.
			defer runtime.UnlockOSThread()
			onTemporaryThread(f)
			return
		}
		f()
		thread <- syscall.Gettid()
	}()
	id, ok := <-thread
	if !ok {
		return
	}
	for {
		if _, err := os.Stat(fmt.Sprint("/proc/self/task/", id)); err != nil {
			return
		}
		runtime.Gosched()
	}
}
