//go:build race

package rawconn

import "syscall"

// Package syscall tells the race detector that a socket write happens before the read that receives the data. This
// package's raw system calls bypass those annotations, so the functions below trigger them with empty calls of
// syscall.Read and syscall.Write.

func raceAfterRead(fd uintptr) { _, _ = syscall.Read(int(fd), nil) }

func raceBeforeWrite() { _, _ = syscall.Write(-1, nil) }
