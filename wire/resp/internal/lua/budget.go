package lua

import "errors"

// Limits are what a run may use.
type Limits struct {
	Steps  int // rounds of loops, calls, and what longer operations come to
	Memory int // bytes that it may allocate in all, about
	// Reserve, if not nil, is called before the run allocates more than a little memory. An error ends the run.
	Reserve func(bytes int) error
	// Over, if not nil, is asked every thousand steps whether the run must end, and why.
	Interrupt func() error
}

const (
	freeMemory        = 256 << 10 // bytes that each run may allocate whatever others do
	reserveChunkBytes = 256 << 10 // bytes that a run takes at a time
)

// Why a run was ended. A program can't catch these.
var (
	ErrSteps  = errors.New("the script takes too many steps")
	ErrMemory = errors.New("the script uses too much memory")
)

// broken is what is thrown when a run must end.
type abortError struct{ error }

// stepsPerCheck is how many steps pass before the run's owner is asked whether it may go on.
const stepsPerCheck = 1000

// A budget is what is left of a run's limits.
type budget struct {
	interrupt       func() error
	steps           int // left, besides those until the next look
	stepsUntilCheck int // steps until the next look
	memory          int
	reservedLeft    int // of memory, what is there to be used
	reserve         func(bytes int) error
}

func newBudget(l Limits) budget {
	return budget{interrupt: l.Interrupt, steps: l.Steps, memory: l.Memory, reservedLeft: freeMemory, reserve: l.Reserve}
}

// End ends the run with an error, which the program can't catch.
func (b *budget) Abort(err error) { panic(abortError{err}) }

// Spend counts steps.
func (b *budget) Spend(steps int) {
	if b.stepsUntilCheck -= steps; b.stepsUntilCheck < 0 {
		b.checkLimits()
	}
}

// look ends the run if it may not go on.
func (b *budget) checkLimits() {
	b.steps += b.stepsUntilCheck // what was spent beyond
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

// Charge pays for memory before it is allocated, and for the time that filling it takes.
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

// longString is how many bytes cost a step of their own when they are copied or compared.
const longString = 1024
