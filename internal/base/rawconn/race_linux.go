//go:build race

package rawconn

import "syscall"

// The race detector must be told that a socket write happens before the read that receives its data. syscall.Read and
// syscall.Write tell it so, but this package's raw system calls do not. The functions below therefore make an extra
// zero-length call of syscall.Read or syscall.Write.

func raceAfterRead(fd uintptr) { _, _ = syscall.Read(int(fd), nil) }

func raceBeforeWrite() { _, _ = syscall.Write(-1, nil) }
