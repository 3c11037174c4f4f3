//go:build unix

package tickets

import (
	"os/exec"
	"syscall"
)

// alone gives a command a process group of its own, all of which ends when its time is over.
func setProcessGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
