package main

import (
	"bytes"
	"math/rand/v2"
	"os/exec"
	"syscall"
	"time"
)

// pauseTime is longer than the default timeouts of a node and a proxy, so that a test which depends on them fails.
const pauseTime = 3500 * time.Millisecond

// runWithPauses runs cmd and returns its combined output. It stops the process for pauseTime at random moments, as an
// overloaded machine does. The process runs for meanInterval on average between two pauses; 0 means no pauses.
func runWithPauses(cmd *exec.Cmd, meanInterval time.Duration) ([]byte, error) {
	if meanInterval == 0 {
		return cmd.CombinedOutput()
	}
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		// With exponential intervals, every moment of a run is equally likely to be hit, however short the run is.
		interval := time.Duration(rand.ExpFloat64() * float64(meanInterval))
		select {
		case err := <-exited:
			return output.Bytes(), err
		case <-time.After(interval):
		}
		if cmd.Process.Signal(syscall.SIGSTOP) == nil { // The process may have just exited.
			time.Sleep(pauseTime)
			_ = cmd.Process.Signal(syscall.SIGCONT)
		}
	}
}
