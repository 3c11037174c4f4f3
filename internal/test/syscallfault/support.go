//go:build linux && amd64

package syscallfault

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/seccomp"
)

// Supported returns an error that names the kernel's missing feature if a Disk cannot work here.
func Supported() error {
	if err := seccomp.Supported(); err != nil {
		return err
	}
	self, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return fmt.Errorf("pidfd_open is not available: %w", err)
	}
	defer unix.Close(self)
	duplicate, err := unix.PidfdGetfd(self, self, 0)
	if err != nil {
		return fmt.Errorf("pidfd_getfd is not available: %w", err)
	}
	return unix.Close(duplicate)
}
