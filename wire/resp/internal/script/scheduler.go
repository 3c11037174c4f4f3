package script

import (
	"context"
	"runtime"
)

// Scripts share the CPUs through a multilevel feedback queue with two levels. Time is counted in ticks of 1,000
// interpreter steps.
//
//  1. Each level has a semaphore. A script runs Lua code only while it holds the semaphore of its level. It releases
//     the semaphore while it waits for the result of a Redis command.
//  2. A script starts on the level for short scripts. After one time slice it moves to the level for long scripts, and
//     stays there.
//  3. A long script goes to the back of the queue after each time slice (round robin).
//
// A short script therefore waits at most one time slice per script that started before it, no matter how long the
// earlier scripts run.

// ticksPerSlice is the length of a scheduler time slice, in ticks of 1,000 interpreter steps. A slice takes 0.2 to 3
// ms.
const ticksPerSlice = 10

// A scheduler limits how many scripts use the CPUs at once. Its two channels are semaphores. A script that has just
// started must acquire the channel short. Once the script has used up one time slice, it must acquire the channel long
// instead.
type scheduler struct {
	short, long chan struct{}
}

// newScheduler returns a scheduler. On a machine with several CPUs, it keeps one CPU free of long-running scripts.
func newScheduler() *scheduler {
	cpus := runtime.GOMAXPROCS(0)
	return &scheduler{short: make(chan struct{}, cpus), long: make(chan struct{}, max(1, cpus-1))}
}

// A slot is the scheduling state of one running script.
type slot struct {
	scheduler *scheduler
	ticks     int           // ticks is how much CPU the script has used, in units of 1,000 interpreter steps.
	heldFrom  chan struct{} // semaphore that the script currently holds, or nil
}

// acquire blocks until the scheduler allows the script to run. It returns ctx's error if ctx is done first.
func (s *slot) acquire(ctx context.Context) error {
	level := s.scheduler.short
	if s.ticks >= ticksPerSlice {
		level = s.scheduler.long
	}
	select {
	case level <- struct{}{}:
		s.heldFrom = level
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// release gives up the script's permission to use a CPU, so that another script can run. It does nothing if the script
// does not hold that permission.
func (s *slot) release() {
	if s.heldFrom != nil {
		<-s.heldFrom
		s.heldFrom = nil
	}
}

// tick records that the script has executed another 1,000 interpreter steps. If the script's time slice is used up,
// tick lets other scripts run and blocks until this script is scheduled again.
func (s *slot) tick(ctx context.Context) error {
	s.ticks++
	if s.ticks%ticksPerSlice != 0 {
		return nil
	}
	s.release()
	return s.acquire(ctx)
}
