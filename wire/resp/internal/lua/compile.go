package lua

// These are the types of the Go closures to which Lua code is compiled. Each closure takes the current call frame. A
// step executes a statement, an expr evaluates to one value, and a multi evaluates to any number of values.
type (
	step  func(f *frame) signal
	expr  func(f *frame) Value
	multi func(f *frame) []Value // The slice that a multi returns is valid only until the Lua thread runs other code.
)

// A signal describes how control left a statement: normally, by break, by return or by a tail call.
type signal uint8

const (
	done signal = iota
	broke
	returned // the return values are in frame.ret
	tailCall // the caller must call frame.tail with Thread.tailArgs
)

// A compiler compiles the syntax tree of one Lua function into Go closures.
type compiler struct {
	globals *Table
	proto   *proto
	depth   int
}

func compileFunction(p *proto, globals *Table) {
	c := &compiler{globals: globals, proto: p}
	p.body = c.block(p.block)
	p.levels += 4
	p.block = nil
}

// enterLevel increments the current nesting depth and records the function's maximum depth. The caller must leave the
// level with c.depth--.
func (c *compiler) enterLevel() {
	c.depth++
	c.proto.levels = max(c.proto.levels, c.depth)
}

func (c *compiler) block(all []statement) step {
	c.enterLevel()
	defer func() { c.depth-- }()
	steps := make([]step, len(all))
	for i, s := range all {
		steps[i] = c.statement(s)
	}
	switch len(steps) {
	case 0:
		return func(*frame) signal { return done }
	case 1:
		return steps[0]
	}
	return func(f *frame) signal {
		for _, s := range steps {
			if how := s(f); how != done {
				return how
			}
		}
		return done
	}
}

func (c *compiler) statement(s statement) step {
	c.enterLevel()
	defer func() { c.depth-- }()
	switch s := s.(type) {
	case *call:
		run := c.call(s)
		return func(f *frame) signal {
			run(f)
			return done
		}
	case *localNode:
		return c.localVariables(s)
	case *localFunction:
		set, value := c.declare(s.v), c.expr(s.f)
		// The function may refer to itself by name. Create the variable's storage first, so that the closure can
		// capture it.
		if s.v.captured {
			return func(f *frame) signal {
				set(f, nil)
				f.vars[s.v.slot].(*cell).v = value(f)
				return done
			}
		}
		return func(f *frame) signal {
			set(f, value(f))
			return done
		}
	case *assign:
		return c.assignment(s)
	case *doBlock:
		return c.block(s.block)
	case *ifNode:
		return c.ifElse(s)
	case *whileNode:
		cond, body := c.expr(s.cond), c.block(s.block)
		return func(f *frame) signal {
			for isTruthy(cond(f)) {
				f.t.Spend(1)
				if how := body(f); how != done {
					return afterLoopExit(how)
				}
			}
			return done
		}
	case *repeatNode:
		body, until := c.block(s.block), c.expr(s.until)
		return func(f *frame) signal {
			for {
				f.t.Spend(1)
				if how := body(f); how != done {
					return afterLoopExit(how)
				}
				if isTruthy(until(f)) {
					return done
				}
			}
		}
	case *numericFor:
		return c.numericFor(s)
	case *genericFor:
		return c.genericFor(s)
	case *returnNode:
		return c.returns(s)
	case *breakNode:
		return func(*frame) signal { return broke }
	}
	panic("unknown statement type")
}

func afterLoopExit(how signal) signal {
	if how == broke {
		return done
	}
	return how
}

func (c *compiler) ifElse(s *ifNode) step {
	conds, blocks := make([]expr, len(s.conds)), make([]step, len(s.blocks))
	for i, cond := range s.conds {
		conds[i] = c.expr(cond)
	}
	for i, b := range s.blocks {
		blocks[i] = c.block(b)
	}
	return func(f *frame) signal {
		for i, cond := range conds {
			if isTruthy(cond(f)) {
				return blocks[i](f)
			}
		}
		if len(blocks) > len(conds) {
			return blocks[len(conds)](f)
		}
		return done
	}
}

// declare returns a function that initializes the Lua local variable v. If a closure captures v, each initialization
// allocates new storage (a cell), because earlier closures may still use the old storage.
func (c *compiler) declare(v *variable) func(f *frame, value Value) {
	slot := v.slot
	if v.captured {
		return func(f *frame, value Value) { f.vars[slot] = f.t.newCell(value) }
	}
	return func(f *frame, value Value) { f.vars[slot] = value }
}

func (c *compiler) localVariables(s *localNode) step {
	if len(s.vars) == 1 && len(s.values) == 1 {
		value, slot := c.expr(s.values[0]), s.vars[0].slot
		if s.vars[0].captured {
			return func(f *frame) signal {
				f.vars[slot] = f.t.newCell(value(f))
				return done
			}
		}
		return func(f *frame) signal {
			f.vars[slot] = value(f)
			return done
		}
	}
	set := make([]func(*frame, Value), len(s.vars))
	for i, v := range s.vars {
		set[i] = c.declare(v)
	}
	values := c.list(s.values, 0)
	return func(f *frame) signal {
		stack, top := f.t.stack, f.t.top
		all := values(f)
		for i, set := range set {
			set(f, arg(all, i))
		}
		f.t.stack, f.t.top = stack, top
		return done
	}
}

// arg returns values[i], or nil if i is past the end of values.
func arg(values []Value, i int) Value {
	if i < len(values) {
		return values[i]
	}
	return nil
}

// A target is the compiled left-hand side of an assignment. For a table field, object and key are evaluated before set
// is called.
type target struct {
	object, key expr // nil unless the target is a table field
	set         func(f *frame, object, key, value Value)
}

func (c *compiler) target(n node, line int) target {
	switch n := n.(type) {
	case *local:
		slot := n.v.slot
		if n.v.captured {
			return target{set: func(f *frame, _, _, v Value) { f.vars[slot].(*cell).v = v }}
		}
		return target{set: func(f *frame, _, _, v Value) { f.vars[slot] = v }}
	case *upvalue:
		return target{set: func(f *frame, _, _, v Value) { f.fn.up[n.i].v = v }}
	case *global:
		return target{set: func(f *frame, _, _, v Value) {
			f.line = line
			f.t.setIndex(f.t.globals, n.name, v, nil)
		}}
	case *index:
		return target{c.expr(n.object), c.expr(n.key), func(f *frame, o, k, v Value) {
			f.line = n.line
			f.t.setIndex(o, k, v, n)
		}}
	}
	panic("unknown assignment target type")
}

func (c *compiler) assignment(s *assign) step {
	if len(s.to) == 1 && len(s.values) == 1 {
		to, value := c.target(s.to[0], s.line), c.expr(s.values[0])
		if to.object == nil {
			return func(f *frame) signal {
				to.set(f, nil, nil, value(f))
				return done
			}
		}
		return func(f *frame) signal {
			stack, top := f.t.stack, f.t.top
			field := f.t.alloc(2)
			field[0] = to.object(f)
			field[1] = to.key(f)
			to.set(f, field[0], field[1], value(f))
			f.t.stack, f.t.top = stack, top
			return done
		}
	}
	to := make([]target, len(s.to))
	for i, n := range s.to {
		to[i] = c.target(n, s.line)
	}
	values := c.list(s.values, 0)
	return func(f *frame) signal {
		stack, top := f.t.stack, f.t.top
		fields := f.t.alloc(2 * len(to))
		for i, to := range to {
			if to.object != nil {
				fields[2*i] = to.object(f)
				fields[2*i+1] = to.key(f)
			}
		}
		all := values(f)
		for i := len(to) - 1; i >= 0; i-- {
			to[i].set(f, fields[2*i], fields[2*i+1], arg(all, i))
		}
		f.t.stack, f.t.top = stack, top
		return done
	}
}

func (c *compiler) numericFor(s *numericFor) step {
	start := c.expr(s.start)
	end := c.expr(s.end)
	set := c.declare(s.v)
	width := func(*frame) Value { return smallIntegers[1] }
	if s.stepSize != nil {
		width = c.expr(s.stepSize)
	}
	body := c.block(s.block)
	return func(f *frame) signal {
		var limits [3]float64
		for i, e := range [...]expr{start, end, width} {
			v := e(f)
			n, is := ToNumber(v)
			if !is {
				f.line = s.line
				f.t.Fail("'for' %s must be a number", [...]string{"initial value", "limit", "step"}[i])
			}
			limits[i] = n
		}
		i := limits[0]
		last := limits[1]
		by := limits[2]
		for ; by > 0 && i <= last || by <= 0 && i >= last; i += by {
			f.t.Spend(1)
			set(f, number(i))
			if how := body(f); how != done {
				return afterLoopExit(how)
			}
		}
		return done
	}
}

func (c *compiler) genericFor(s *genericFor) step {
	values, body := c.list(s.values, 0), c.block(s.block)
	set := make([]func(*frame, Value), len(s.vars))
	for i, v := range s.vars {
		set[i] = c.declare(v)
	}
	first, rest := set[0], set[1:]
	return func(f *frame) signal {
		stack, top := f.t.stack, f.t.top
		state := f.vars[s.state : s.state+3]
		all := values(f)
		state[0] = arg(all, 0)
		state[1] = arg(all, 1)
		state[2] = arg(all, 2)
		f.t.stack, f.t.top = stack, top

		// Fast path for pairs(t).
		if t, is := state[1].(*Table); is && state[0] == Value(nextFunction) && state[2] == nil {
			return eachPair(f, t, set, body)
		}
		for {
			f.t.Spend(1)
			f.line = s.line
			fn, is := state[0].(*Function)
			args := f.t.alloc(2)
			args[0], args[1] = state[1], state[2]
			if !is {
				fn, args = f.t.callable(state[0], args, nil)
			}
			all := f.t.call(fn, args)
			f.t.stack, f.t.top = stack, top
			v := arg(all, 0)
			if v == nil {
				return done
			}
			// Assign the iterator's remaining results to the loop variables. This runs no Lua code, so the results
			// cannot be overwritten meanwhile.
			for i, set := range rest {
				set(f, arg(all, i+1))
			}
			first(f, v)
			state[2] = v
			if how := body(f); how != done {
				return afterLoopExit(how)
			}
		}
	}
}

// eachPair runs body for each key and value in t. It is a fast path for "for k, v in pairs(t)" that avoids one function
// call per iteration.
func eachPair(f *frame, t *Table, set []func(*frame, Value), body step) signal {
	var at cursor
	for {
		f.t.Spend(1)
		k, v, nextCursor := f.t.next(t, at)
		if k == nil {
			return done
		}
		set[0](f, k)
		for i, set := range set[1:] {
			if i > 0 {
				v = nil
			}
			set(f, v)
		}
		if how := body(f); how != done {
			return afterLoopExit(how)
		}
		at = nextCursor
	}
}

func (c *compiler) returns(s *returnNode) step {
	switch len(s.values) {
	case 0:
		return func(f *frame) signal {
			f.ret = nil
			return returned
		}
	case 1:
		if n, is := s.values[0].(*call); is {
			return c.tailCall(n)
		}
		if !isMulti(s.values[0]) {
			value := c.expr(s.values[0])
			return func(f *frame) signal {
				v := value(f)
				f.ret = f.t.Return(v)
				return returned
			}
		}
	}
	values := c.list(s.values, 0)
	return func(f *frame) signal {
		f.ret = f.t.Return(values(f)...)
		return returned
	}
}
