//go:build linux && amd64

package syscallfault

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A notification is the kernel's struct seccomp_notif: a system call that waits for a response.
type notification struct {
	id     uint64
	thread uint32
	_      uint32 // flags
	number int32
	_      uint32 // architecture
	_      uint64 // instruction pointer
	args   [6]uint64
}

// A response is the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	value int64
	errno int32 // errno is negated.
	flags uint32
}

// proceed is the response that lets the kernel execute the call.
var proceed = response{flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}

// result returns the response that ends a call with value, or with the errno in err.
func result(value int, err error) response {
	var errno unix.Errno
	if errors.As(err, &errno) {
		return response{errno: -int32(errno)}
	}
	return response{value: int64(value)}
}

// Supported returns an error that names the kernel's missing feature if a Disk cannot work here.
func Supported() error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread ends with this goroutine, and so does its filter.
		listener, err := installFilter(nil)
		if err == nil {
			err = listener.Close()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		return err
	}
	self, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return fmt.Errorf("pidfd_open is not available: %w", err)
	}
	defer unix.Close(self)
	duplicate, err := unix.PidfdGetfd(self, self, 0)
	if err != nil {
		return fmt.Errorf("pidfd_getfd is not available: %w", err)
	}
	return unix.Close(duplicate)
}

// installFilter makes the system calls with the given numbers wait for a response through listener. It affects the
// calling thread, and the processes that this thread starts.
func installFilter(numbers []int32) (listener *os.File, err error) {
	program := filterProgram(numbers)
	header := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("PR_SET_NO_NEW_PRIVS is not available: %w", err)
	}
	// Without WAIT_KILLABLE_RECV, a signal would restart a call that has already been counted.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV |
		unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&header)))
	if errno != 0 {
		return nil, fmt.Errorf("seccomp's user notifications with WAIT_KILLABLE_RECV (Linux 5.19) are not "+
			"available: %w", errno)
	}
	err = unix.SetNonblock(int(fd), true) // This makes the file use Go's poller.
	return os.NewFile(fd, "seccomp"), err
}

// filterProgram returns a BPF program that selects the system calls with the given numbers. It lets anonymous memory
// mappings pass, because Go's runtime makes them while it holds locks.
func filterProgram(numbers []int32) []unix.SockFilter {
	const (
		load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		jumpIfSet   = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
		// These are offsets in struct seccomp_data.
		numberOffset, mmapFlagsOffset = 0, 40
	)
	allow := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}
	notify := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF}
	program := []unix.SockFilter{{Code: load, K: numberOffset}}
	for _, number := range numbers {
		action := []unix.SockFilter{notify}
		if number == unix.SYS_MMAP {
			action = []unix.SockFilter{{Code: load, K: mmapFlagsOffset},
				{Code: jumpIfSet, K: unix.MAP_ANONYMOUS, Jf: 1}, allow, notify}
		}
		program = append(program, unix.SockFilter{Code: jumpIfEqual, K: uint32(number), Jf: uint8(len(action))})
		program = append(program, action...)
	}
	return append(program, allow)
}

// serve responds to the notifications of listener until it is closed, or no process has the filter any more.
func serve(listener *os.File, respond func(*notification) response) error {
	raw, err := listener.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	// Read fails only if the listener has been closed.
	_ = raw.Read(func(fd uintptr) (isDone bool) {
		for failure == nil {
			// Receiving blocks even on a nonblocking descriptor, so ask first whether a call is waiting.
			events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
			if _, err := unix.Poll(events, 0); errors.Is(err, unix.EINTR) {
				continue
			}
			if events[0].Revents&unix.POLLIN == 0 {
				return events[0].Revents&unix.POLLHUP != 0
			}
			failure = serveOne(fd, respond)
		}
		return true
	})
	return failure
}

func serveOne(listener uintptr, respond func(*notification) response) error {
	var n notification
	err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n))
	if err == nil {
		r := respond(&n)
		r.id = n.id
		err = ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r))
	}
	if errors.Is(err, unix.ENOENT) { // A signal has interrupted or killed the caller.
		return nil
	}
	return err
}

func ioctl(fd, request uintptr, argument unsafe.Pointer) error {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(argument)); errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return errno
		}
	}
}
