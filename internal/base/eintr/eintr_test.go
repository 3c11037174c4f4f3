package eintr

import (
	"syscall"
	"testing"
)

func TestRetry(t *testing.T) {
	results := []error{syscall.EINTR, syscall.EINTR, syscall.ENOSPC, nil}
	calls := 0
	err := Retry(func() error {
		calls++
		return results[calls-1]
	})
	if err != syscall.ENOSPC || calls != 3 {
		t.Errorf("got %v after %d calls", err, calls)
	}
}
