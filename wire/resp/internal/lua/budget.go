package lua

import "errors"

// Limits are what a run may use.
type Limits struct {
	Steps  int // rounds of loops, calls, and what longer operations come to
	Memory int // bytes that it may allocate in all, about
	// Reserve, if not nil, is called before the run allocates more than a little memory. An error ends the run.
	Reserve func(bytes int) error
	// Over, if not nil, is asked every thousand steps whether the run must end, and why.
	Over func() error
}

const (
	freeMemory = 256 << 10 // bytes that each run may allocate whatever others do
	portion    = 256 << 10 // bytes that a run takes at a time
)

// Why a run was ended. A program can't catch these.
var (
	ErrSteps  = errors.New("the script takes too many steps")
	ErrMemory = errors.New("the script uses too much memory")
)

// broken is what is thrown when a run must end.
type broken struct{ error }

// lookEach is how many steps pass before the run's owner is asked whether it may go on.
const lookEach = 1000

// A budget is what is left of a run's limits.
type budget struct {
	over     func() error
	steps    int // left, besides those until the next look
	untilNow int // steps until the next look
	memory   int
	paid     int // of memory, what is there to be used
	reserve  func(bytes int) error
}

func newBudget(l Limits) budget {
	return budget{over: l.Over, steps: l.Steps, memory: l.Memory, paid: freeMemory, reserve: l.Reserve}
}

// End ends the run with an error, which the program can't catch.
func (b *budget) End(err error) { panic(broken{err}) }

// Spend counts steps.
func (b *budget) Spend(steps int) {
	if b.untilNow -= steps; b.untilNow < 0 {
		b.look()
	}
}

// look ends the run if it may not go on.
func (b *budget) look() {
	b.steps += b.untilNow // what was spent beyond
	if b.steps < 0 {
		panic(broken{ErrSteps})
	}
	if b.over != nil {
		if why := b.over(); why != nil {
			panic(broken{why})
		}
	}
	b.untilNow = min(lookEach, b.steps)
	b.steps -= b.untilNow
}

// Charge pays for memory before it is allocated, and for the time that filling it takes.
func (b *budget) Charge(bytes int) {
	if bytes < 0 || bytes > b.memory {
		panic(broken{ErrMemory})
	}
	b.memory -= bytes
	if b.paid -= bytes; b.paid < 0 {
		b.takeMore()
	}
	if bytes >= longString {
		b.Spend(bytes / longString)
	}
}

func (b *budget) takeMore() {
	n := max(portion, -b.paid)
	if b.reserve != nil {
		if err := b.reserve(n); err != nil {
			panic(broken{err})
		}
	}
	b.paid += n
}

// longString is how many bytes cost a step of their own when they are copied or compared.
const longString = 1024
