package testutil

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/seccomp"
)

// interceptedCalls names the system calls that [Intercept] sees. Each takes a file descriptor as its first argument.
var interceptedCalls = map[int32]string{
	unix.SYS_FSYNC:     "fsync",
	unix.SYS_FDATASYNC: "fdatasync",
	unix.SYS_PREAD64:   "pread",
	unix.SYS_PWRITE64:  "pwrite",
}

// A FileCall is a system call on an open file.
type FileCall struct {
	Name string // Name is "fsync", "fdatasync", "pread" or "pwrite".
	File string // File is the base name of the file or directory.
}

// Intercept runs f, and calls decide before each FileCall of the goroutine that runs f. If decide returns an errno
// other than 0, the call fails with that errno and has no effect. Other goroutines are not affected.
//
// f and decide run on goroutines of their own, so they must not call t.Fatal. Intercept needs no privileges, but calls
// [Missing] before Linux 5.19.
func Intercept(t testing.TB, decide func(FileCall) unix.Errno, f func()) {
	t.Helper()
	if err := seccomp.Supported(); err != nil {
		Missing(t, "%v", err)
	}
	var rules []seccomp.Rule
	for number := range interceptedCalls {
		rules = append(rules, seccomp.Rule{Number: number})
	}
	OK(t, seccomp.Run(rules, func(n *seccomp.Notification) seccomp.Response {
		path, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", n.Args[0]))
		if errno := decide(FileCall{interceptedCalls[n.Number], filepath.Base(path)}); errno != 0 {
			return seccomp.Result(0, errno)
		}
		return seccomp.Proceed
	}, f))
}

// FailCall runs f, and fails the nth occurrence of call with errno; see [Intercept]. It reports whether f has made that
// many calls.
func FailCall(t testing.TB, call FileCall, nth int, errno unix.Errno, f func()) (hasFailed bool) {
	t.Helper()
	count := 0
	Intercept(t, func(c FileCall) unix.Errno {
		if c != call {
			return 0
		}
		if count++; count != nth {
			return 0
		}
		return errno
	}, f)
	return count >= nth
}
