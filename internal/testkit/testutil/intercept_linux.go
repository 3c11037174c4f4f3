package testutil

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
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
	var listener int
	var err error
	installed, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // A filter cannot be removed, so the thread stays locked and ends with the goroutine.
		listener, err = installFilter()
		close(installed)
		if err == nil {
			f()
		}
	}()
	<-installed
	if err != nil {
		Missing(t, "this test needs seccomp's user notifications: %v", err)
	}
	defer unix.Close(listener)
	for {
		select {
		case <-done:
			return
		default:
			answerCall(listener, decide)
		}
	}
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

// installFilter makes the current thread's interceptedCalls wait for an answer on the returned descriptor; see
// seccomp_unotify(2).
func installFilter() (listener int, err error) {
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // Load the call's number.
	for number := range interceptedCalls {
		program = append(program,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	program = append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// Without the second flag, a signal would restart a call, and decide would see the call twice.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// answerCall answers one intercepted call, if one arrives soon.
func answerCall(listener int, decide func(FileCall) unix.Errno) {
	const timeoutMillis = 10
	ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	if _, err := unix.Poll(ready, timeoutMillis); err != nil || ready[0].Revents&unix.POLLIN == 0 {
		return
	}
	var request struct { // struct seccomp_notif
		id     uint64
		_, _   uint32
		number int32
		_      uint32
		_      uint64
		args   [6]uint64
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV,
		uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return // A signal has interrupted one of the two threads, and the call arrives again.
	}
	path, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", request.args[0]))
	response := struct { // struct seccomp_notif_resp
		id    uint64
		_     int64
		errno int32
		flags uint32
	}{id: request.id, errno: -int32(decide(FileCall{interceptedCalls[request.number], filepath.Base(path)}))}
	if response.errno == 0 {
		response.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
	}
	for errno = unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND,
			uintptr(unsafe.Pointer(&response)))
	}
}
