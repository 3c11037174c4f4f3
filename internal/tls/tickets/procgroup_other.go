//go:build !unix

package tickets

import "os/exec"

// setProcessGroup does nothing, because this platform has no process groups.
func setProcessGroup(*exec.Cmd) {}
