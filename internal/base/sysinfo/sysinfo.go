// Package sysinfo asks the operating system for its name, and for the CPU time of this process.
package sysinfo

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// OS returns the kernel's name, release and architecture, such as "Linux 6.1.0 x86_64".
func OS() string {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return runtime.GOOS
	}
	return unix.ByteSliceToString(name.Sysname[:]) + " " + unix.ByteSliceToString(name.Release[:]) + " " +
		unix.ByteSliceToString(name.Machine[:])
}

// CPUTime returns the time that this process has spent in user mode and in the kernel, or zeros if that is unknown.
func CPUTime() (user, system time.Duration) {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		return 0, 0
	}
	return time.Duration(usage.Utime.Nano()), time.Duration(usage.Stime.Nano())
}
