package seccomp

import (
	"cmp"
	"runtime"
	"sync"
)

// Run calls f on a thread of its own, and lets respond decide the results of that thread's system calls that the rules
// select. Other goroutines are not affected, even if f starts them. Run returns after f and respond have returned.
func Run(rules []Rule, respond func(*Notification) Response, f func()) error {
	var installErr, serveErr error
	var running sync.WaitGroup
	running.Go(func() {
		runtime.LockOSThread() // A filter cannot be removed, so the thread stays locked and ends with the goroutine.
		listener, err := Install(rules)
		if err != nil {
			installErr = err
			return
		}
		defer listener.Close()
		running.Go(func() {
			defer listener.Close() // If Serve fails, this keeps f from waiting for a response forever.
			serveErr = Serve(listener, respond)
		})
		f()
	})
	running.Wait()
	return cmp.Or(installErr, serveErr)
}

// Supported returns an error that names the kernel's missing feature if this package cannot work here.
func Supported() error { return Run(nil, nil, func() {}) }
