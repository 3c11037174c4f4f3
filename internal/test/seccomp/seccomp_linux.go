package seccomp

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Notification is the kernel's struct seccomp_notif: a system call that waits for a response.
type Notification struct {
	id     uint64
	Thread uint32
	_      uint32 // flags
	Number int32
	_      uint32 // architecture
	_      uint64 // instruction pointer
	Args   [6]uint64
}

// A Response is the kernel's struct seccomp_notif_resp.
type Response struct {
	id    uint64
	value int64
	errno int32 // errno is negated.
	flags uint32
}

// Proceed is the response that lets the kernel execute the call.
var Proceed = Response{flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}

// Result returns the response that ends a call with value, or with the errno in err.
func Result(value int, err error) Response {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return Response{errno: -int32(errno)}
	}
	return Response{value: int64(value)}
}

// A Rule selects the system calls with one number.
type Rule struct {
	Number int32
	// UnlessFlag, if not 0, exempts the calls whose fourth argument has this bit.
	UnlessFlag uint32
}

// Install makes the system calls that the rules select wait for a response through listener. It affects the
// calling thread, and the processes that this thread starts. The filter cannot be removed, so the caller must have
// locked its goroutine to the thread, and must never unlock it.
func Install(rules []Rule) (listener *os.File, err error) {
	program := filterProgram(rules)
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

// filterProgram returns a BPF program that applies the rules.
func filterProgram(rules []Rule) []unix.SockFilter {
	const (
		load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		jumpIfSet   = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
		// These are offsets in struct seccomp_data, on a little-endian machine.
		numberOffset, fourthArgumentOffset = 0, 40
	)
	allow := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}
	notify := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF}
	program := []unix.SockFilter{{Code: load, K: numberOffset}}
	for _, rule := range rules {
		action := []unix.SockFilter{notify}
		if rule.UnlessFlag != 0 {
			action = []unix.SockFilter{{Code: load, K: fourthArgumentOffset},
				{Code: jumpIfSet, K: rule.UnlessFlag, Jf: 1}, allow, notify}
		}
		program = append(program, unix.SockFilter{Code: jumpIfEqual, K: uint32(rule.Number), Jf: uint8(len(action))})
		program = append(program, action...)
	}
	return append(program, allow)
}

// Serve responds to the notifications of listener until it is closed, or no process has the filter any more.
func Serve(listener *os.File, respond func(*Notification) Response) error {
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

func serveOne(listener uintptr, respond func(*Notification) Response) error {
	var n Notification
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
