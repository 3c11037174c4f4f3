package lua

import "iter"

// A Coroutine is a Lua coroutine. It has its own goroutine, which runs only while the code that resumed it is blocked.
type Coroutine struct {
	fn     *Function
	status string
	thread *Thread

	resume func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool

	passed []Value // values in transit: arguments of resume or yield, or the final results
	err    *Error
	fatal  any // panic value that aborts the whole run, or nil

	traced      uint32 // number of the latest memory trace that has visited the coroutine
	unreachable bool   // whether the latest memory trace found no reference to the coroutine
}

// coroutineSize is the number of bytes charged for a coroutine, including its goroutine.
const coroutineSize = 16 << 10

// stopped is the panic value that unwinds a coroutine that is still suspended when it becomes unreachable or the
// run finishes.
type stopped struct{}

var coroutineLibrary = library{
	"create": func(t *Thread, args []Value) []Value { return t.Return(t.newCoroutine(args)) },
	"wrap": func(t *Thread, args []Value) []Value {
		co := t.newCoroutine(args)
		return t.Return(t.NewClosure("wrap", co, func(t *Thread, args []Value) []Value {
			ret, err := t.resume(co, args)
			if err != nil {
				if s, is := err.Value.(string); is {
					err = &Error{t.String(t.where(1) + s), err.Line}
				}
				t.raise(err)
			}
			return ret
		}))
	},
	"resume": func(t *Thread, args []Value) []Value {
		ret, err := t.resume(t.coroutineArg(args), args[1:])
		if err != nil {
			return t.Return(false, err.Value)
		}
		return t.returnAfter(true, ret)
	},
	"yield": func(t *Thread, args []Value) []Value {
		if t.co == nil {
			t.Fail("attempt to yield across metamethod/C-call boundary")
		}
		t.co.passed, t.co.status = t.copyValues(args), "suspended"
		if !t.co.yield(struct{}{}) {
			panic(stopped{})
		}
		return t.co.passed
	},
	"status": func(t *Thread, args []Value) []Value { return t.Return(t.coroutineArg(args).status) },
	"running": func(t *Thread, args []Value) []Value {
		if t.co == nil {
			return t.Return(nil)
		}
		return t.Return(t.co)
	},
}

func (t *Thread) coroutineArg(args []Value) *Coroutine {
	co, is := arg(args, 0).(*Coroutine)
	if !is {
		t.ArgError(0, "coroutine expected")
	}
	return co
}

// copyValues returns a copy of values and charges the memory budget for it. Use it to retain arguments or results,
// whose slices are reused.
func (t *Thread) copyValues(values []Value) []Value {
	t.Charge(16 * len(values))
	return append([]Value(nil), values...)
}

func (t *Thread) newCoroutine(args []Value) *Coroutine {
	fn := t.functionArg(args, 0)
	if fn.native != nil {
		t.ArgError(0, "Lua function expected")
	}
	t.Charge(coroutineSize)
	t.Spend(20)
	co := &Coroutine{fn: fn, status: "suspended"}
	t.coroutines = append(t.coroutines, co)
	own := newThread(t.Run)
	own.co, co.thread = co, own
	co.resume, co.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			co.status = "dead"
			own.reset(mark{stack: own.firstChunk})
			switch thrown := recover().(type) {
			case nil, stopped:
			case *Error:
				co.err = thrown
			default:
				co.fatal = thrown
			}
		}()
		co.yield = yield
		co.passed = own.copyValues(own.call(co.fn, co.passed))
	})
	return co
}

// resume runs the coroutine co until it yields, returns or raises an error.
func (t *Thread) resume(co *Coroutine, args []Value) ([]Value, *Error) {
	if co.status != "suspended" {
		return nil, &Error{Value: "cannot resume " + resumable(co.status) + " coroutine"}
	}
	t.Spend(5)
	if t.co != nil {
		t.co.status = "normal"
	}
	co.passed, co.status = t.copyValues(args), "running"
	_, more := co.resume()
	if t.co != nil {
		t.co.status = "running"
	}
	switch {
	case co.fatal != nil:
		panic(co.fatal)
	case more:
		return co.passed, nil
	case co.err != nil:
		return nil, co.err
	}
	return co.passed, nil
}

func resumable(status string) string {
	if status == "dead" {
		return status
	}
	return "non-suspended"
}

// close stops all unfinished coroutines of the run, so that their goroutines exit.
func (r *Run) close() {
	for _, co := range r.coroutines {
		co.stop()
	}
}
