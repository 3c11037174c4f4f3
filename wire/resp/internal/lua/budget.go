package lua

import "errors"

// Limits holds the resource limits for one run of a program.
type Limits struct {
	// Steps is the maximum number of steps. A loop iteration or a call costs one step, and long operations cost more.
	Steps  int
	Memory int // Memory is the approximate maximum number of bytes that the run may allocate in total.
	// Reserve, if not nil, is called to reserve memory before the run allocates more than its first 256 KiB. If Reserve
	// returns an error, the run is aborted.
	Reserve func(bytes int) error
	// Interrupt, if not nil, is called every thousand steps. If it returns an error, the run is aborted with that
	// error.
	Interrupt func() error
}

const (
	freeMemory        = 256 << 10 // bytes that a run may allocate without calling Limits.Reserve
	reserveChunkBytes = 256 << 10 // minimum bytes requested per call to Limits.Reserve
)

// These errors abort a run that exceeds its step or memory limit. A Lua program cannot catch them.
var (
	ErrSteps  = errors.New("the script takes too many steps")
	ErrMemory = errors.New("the script uses too much memory")
)

// abortError is the panic value that aborts a run. Lua's pcall does not catch it.
type abortError struct{ error }

// stepsPerCheck is the number of steps between two checks of the step limit and of Limits.Interrupt.
const stepsPerCheck = 1000

// A budget tracks how many steps and how much memory a run may still use.
type budget struct {
	interrupt func() error
	// steps is the part of the step limit that is still unused and has not yet been moved to stepsUntilCheck.
	steps           int
	stepsUntilCheck int // interpreter steps left until the next call to checkLimits
	memory          int
	reservedLeft    int // reservedLeft is how many bytes of memory the program has reserved but not yet allocated.
	reserve         func(bytes int) error
}

func newBudget(l Limits) budget {
	return budget{interrupt: l.Interrupt, steps: l.Steps, memory: l.Memory, reservedLeft: freeMemory,
		reserve: l.Reserve}
}

// Abort stops the run with err. The Lua program cannot catch the error.
func (b *budget) Abort(err error) { panic(abortError{err}) }

// Spend deducts the given number of interpreter steps from the budget. It periodically checks the limits, and aborts
// the program if one is exceeded.
func (b *budget) Spend(steps int) {
	if b.stepsUntilCheck -= steps; b.stepsUntilCheck < 0 {
		b.checkLimits()
	}
}

// checkLimits aborts the run if it has used up its steps or if the interrupt callback returns an error.
func (b *budget) checkLimits() {
	// If the program took more steps than were allowed between two checks, stepsUntilCheck is now negative. Deduct
	// those extra steps from the remaining total.
	b.steps += b.stepsUntilCheck
	if b.steps < 0 {
		panic(abortError{ErrSteps})
	}
	if b.interrupt != nil {
		if why := b.interrupt(); why != nil {
			panic(abortError{why})
		}
	}
	b.stepsUntilCheck = min(stepsPerCheck, b.steps)
	b.steps -= b.stepsUntilCheck
}

// Charge deducts bytes from the memory budget, and aborts the run if the budget is exceeded. Call it before allocating.
// Large allocations also cost steps, for the time that it takes to fill them.
func (b *budget) Charge(bytes int) {
	if bytes < 0 || bytes > b.memory {
		panic(abortError{ErrMemory})
	}
	b.memory -= bytes
	if b.reservedLeft -= bytes; b.reservedLeft < 0 {
		b.reserveMore()
	}
	if bytes >= longString {
		b.Spend(bytes / longString)
	}
}

func (b *budget) reserveMore() {
	n := max(reserveChunkBytes, -b.reservedLeft)
	if b.reserve != nil {
		if err := b.reserve(n); err != nil {
			panic(abortError{err})
		}
	}
	b.reservedLeft += n
}

// longString is the number of bytes of a string that can be copied or compared for the cost of one interpreter step.
const longString = 1024
