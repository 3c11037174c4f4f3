package daemon

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// execWithRemoveCaps re-executes this program with only the two capabilities needed to delete other users' files:
// CAP_DAC_OVERRIDE to write to their directories, and CAP_FOWNER for directories with the sticky bit. Capabilities are
// per thread, so an exec is needed to apply the reduced bounding set to all threads. It returns only on error.
func execWithRemoveCaps(env []string) error {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	for c := uintptr(0); c <= unix.CAP_LAST_CAP; c++ {
		if c != unix.CAP_DAC_OVERRIDE && c != unix.CAP_FOWNER {
			// Ignore the error, because older kernels do not know every capability.
			_ = unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		}
	}
	return syscall.Exec("/proc/self/exe", os.Args, env)
}
