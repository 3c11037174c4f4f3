package daemon

import (
	"errors"
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// withFileAccess calls f on a thread that has the account's access to files, instead of root's.
func (a *account) withFileAccess(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread stays locked, so no other goroutine ever runs with its credentials.
		// Unlike those of package syscall, these functions change only the calling thread.
		if err := errors.Join(unix.Setgroups(a.groups), unix.Setfsgid(a.gid), unix.Setfsuid(a.uid)); err != nil {
			result <- fmt.Errorf("-user %s: cannot switch to the user: %w", a.name, err)
			return
		}
		result <- f()
	}()
	return <-result
}
