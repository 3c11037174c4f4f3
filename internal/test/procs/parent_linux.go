package procs

import "syscall"

// dieWithParent returns attributes that make the kernel kill a child process when this process exits. Strictly, the
// kernel kills the child when the thread that started it exits, so the caller must keep that thread alive.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
