// Package eintr repeats system calls that a signal has interrupted. Go's runtime sends signals to preempt goroutines.
package eintr

import (
	"errors"
	"syscall"
)

// Retry repeats call until it returns something other than EINTR.
func Retry(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
