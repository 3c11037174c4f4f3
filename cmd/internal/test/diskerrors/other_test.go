//go:build !linux || !amd64

package diskerrors

import "testing"

func TestDiskErrors(t *testing.T) {
	t.Skip("this test needs seccomp's user notifications on linux/amd64")
}
