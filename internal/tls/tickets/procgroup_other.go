//go:build !unix

package tickets

import "os/exec"

// alone does nothing: there are no process groups.
func setProcessGroup(*exec.Cmd) {}
