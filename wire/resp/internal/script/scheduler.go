package script

import (
	"context"
	"runtime"
)

// Scripts share the CPUs through a multilevel feedback queue with two levels. Time is counted in ticks: the interpreter
// reports one every thousand steps.
//
//  1. A script computes only while it holds a slot. It holds none while it waits for a command's result.
//  2. A script starts on the short level. After one time slice it moves to the long level, and stays there.
//  3. On the long level a script goes to the back of the queue after each time slice (round robin).
//
// So a short script waits at most one time slice for each script that started before it, however long those run.

// ticksPerSlice is the length of a time slice: between 0.2 and 3 ms.
const ticksPerSlice = 10

// A scheduler has the slots of both levels. Each channel is a semaphore, whose waiters are served in order of arrival.
type scheduler struct {
	short, long chan struct{}
}

// newScheduler returns a scheduler whose long scripts leave one CPU to other work, if there is more than one.
func newScheduler() *scheduler {
	cpus := runtime.GOMAXPROCS(0)
	return &scheduler{short: make(chan struct{}, cpus), long: make(chan struct{}, max(1, cpus-1))}
}

// A slot is the scheduling state of one running script.
type slot struct {
	scheduler *scheduler
	ticks     int           // how many ticks the script has used
	heldFrom  chan struct{} // the level on which the script holds a slot, or nil
}

// acquire waits for a slot on the script's level. It returns ErrTime if ctx ends first.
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
		return ErrTime
	}
}

// release gives up the slot, if the script holds one.
func (s *slot) release() {
	if s.heldFrom != nil {
		<-s.heldFrom
		s.heldFrom = nil
	}
}

// tick counts one tick, and yields to other scripts at the end of a time slice.
func (s *slot) tick(ctx context.Context) error {
	if s.ticks++; s.ticks%ticksPerSlice != 0 {
		return nil
	}
	s.release()
	return s.acquire(ctx)
}
