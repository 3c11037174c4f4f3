//go:build !linux

package procs

import "syscall"

// dieWithParent returns nil on systems other than Linux, where child processes keep running if this process is killed.
func dieWithParent() *syscall.SysProcAttr { return nil }
