//go:build !linux

package delaynet

import "time"

// A fineTimer sleeps for short times. Only Linux needs more than time.Sleep for that.
type fineTimer struct{}

func newFineTimer() (fineTimer, error) { return fineTimer{}, nil }

func (fineTimer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (fineTimer) close() {}
