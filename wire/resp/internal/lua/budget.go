package lua

import "errors"

// Limits holds the resource limits for one run of a program.
type Limits struct {
	// Steps is the maximum number of steps. A loop iteration or a call costs one step, and long operations cost more.
	Steps int
	// Memory is the approximate maximum number of bytes that the run may use at once. Garbage does not count.
	Memory int
	// Reserve, if not nil, is called to reserve memory before the run uses more than 256 KiB. If Reserve returns
	// [ErrMemory], the run continues only if it has enough garbage to reuse. Any other error aborts the run.
	Reserve func(bytes int) error
	// Interrupt, if not nil, is called every thousand steps. If it returns an error, the run is aborted with that
	// error.
	Interrupt func() error
}

// These errors abort a run that exceeds its step or memory limit. A Lua program cannot catch them.
var (
	ErrSteps  = errors.New("the script takes too many steps")
	ErrMemory = errors.New("the script uses too much memory")
)

// abortError is the panic value that aborts a run. Lua's pcall does not catch it.
type abortError struct{ error }

// stepsPerCheck is the number of steps between two checks of the step limit and of Limits.Interrupt.
const stepsPerCheck = 1000

// A budget tracks how many steps a run may still take.
type budget struct {
	interrupt func() error
	// steps is the part of the step limit that is still unused and has not yet been moved to stepsUntilCheck.
	steps           int
	stepsUntilCheck int // interpreter steps left until the next call to checkLimits
}

func newBudget(l Limits) budget { return budget{interrupt: l.Interrupt, steps: l.Steps} }

// Abort stops the run with err. The Lua program cannot catch the error.
func (b *budget) Abort(err error) { panic(abortError{err}) }

// Spend deducts the given number of interpreter steps from the budget. It periodically checks the limits, and aborts
// the program if one is exceeded.
func (b *budget) Spend(steps int) {
	b.stepsUntilCheck -= steps
	if b.stepsUntilCheck < 0 {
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

// longString is the number of bytes of a string that can be copied or compared for the cost of one interpreter step.
const longString = 1024
