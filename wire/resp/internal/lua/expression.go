package lua

func isMulti(n node) bool {
	switch n.(type) {
	case *call, *varargs:
		return true
	}
	return false
}

func (c *compiler) multi(n node) multi {
	if n, is := n.(*call); is {
		return c.call(n)
	}
	return func(f *frame) []Value { return f.rest }
}

// list compiles a list of Lua expressions to a function that evaluates them and pushes their values on the thread's
// stack. The int argument is the number of stack elements to leave empty before the values, for the caller to fill.
func (c *compiler) list(nodes []node, free int) func(f *frame) []Value {
	var last multi
	if n := len(nodes); n > 0 && isMulti(nodes[n-1]) {
		c.enterLevel()
		last, nodes = c.multi(nodes[n-1]), nodes[:n-1]
		c.depth--
	}
	all := make([]expr, len(nodes))
	for i, n := range nodes {
		all[i] = c.expr(n)
	}
	n := free + len(all)
	return func(f *frame) []Value {
		values := f.t.alloc(n)
		for i, e := range all {
			values[free+i] = e(f)
		}
		if last != nil {
			values = f.t.extend(values, last(f))
		}
		return values
	}
}

func (c *compiler) expr(n node) expr {
	c.enterLevel()
	defer func() { c.depth-- }()
	switch n := n.(type) {
	case *constant:
		v := n.v
		return func(*frame) Value { return v }
	case *local:
		slot := n.v.slot
		if n.v.captured {
			return func(f *frame) Value { return f.vars[slot].(*cell).v }
		}
		return func(f *frame) Value { return f.vars[slot] }
	case *upvalue:
		i := n.i
		return func(f *frame) Value { return f.fn.up[i].v }
	case *global:
		return c.global(n)
	case *index:
		return c.index(n)
	case *call, *varargs:
		all := c.multi(n)
		return func(f *frame) Value {
			if v := all(f); len(v) > 0 {
				return v[0]
			}
			return nil
		}
	case *parenExpr:
		return c.expr(n.a)
	case *binary:
		return c.binary(n)
	case *unary:
		return c.unary(n)
	case *concat:
		last := len(n.parts) - 1
		parts := c.list(append(n.parts[:last:last], &parenExpr{n.parts[last]}), 0)
		return func(f *frame) Value {
			stack, top := f.t.stack, f.t.top
			v := f.t.concat(f, parts(f), n)
			f.t.stack, f.t.top = stack, top
			return v
		}
	case *tableNode:
		return c.table(n)
	case function:
		return c.function(n.proto)
	}
	panic("unknown expression type")
}

func (c *compiler) global(n *global) expr {
	// If the name is a predefined global variable, find its index in the globals table now, at compile time. The index
	// is the same each time the program runs.
	if i := c.globals.find(n.name); i >= 0 {
		return func(f *frame) Value { return f.t.globals.pairs[i].value }
	}
	return func(f *frame) Value {
		f.line = n.line
		return f.t.index(f.t.globals, n.name, nil)
	}
}

func (c *compiler) index(n *index) expr {
	object := c.expr(n.object)
	if k, is := n.key.(*constant); is {
		if name, is := k.v.(string); is {
			return func(f *frame) Value {
				o := object(f)
				if t, is := o.(*Table); is {
					if i := t.find(name); i >= 0 && t.pairs[i].value != nil {
						return t.pairs[i].value
					}
				}
				f.line = n.line
				return f.t.index(o, name, n)
			}
		}
	}
	key := c.expr(n.key)
	return func(f *frame) Value {
		o := object(f)
		k := f.evalHolding(o, key)
		if t, is := o.(*Table); is {
			if i, is := position(k); is && i < len(t.list) && t.list[i] != nil {
				return t.list[i]
			}
		}
		f.line = n.line
		return f.t.index(o, k, n)
	}
}

func (c *compiler) function(p *proto) expr {
	compileFunction(p, c.globals)
	return func(f *frame) Value {
		f.t.Charge(functionSize + 8*len(p.up))
		fn := &Function{proto: p}
		if len(p.up) > 0 {
			fn.up = make([]*cell, len(p.up))
			for i, from := range p.up {
				if from.from != nil {
					fn.up[i] = f.vars[from.from.slot].(*cell)
				} else {
					fn.up[i] = f.fn.up[from.i]
				}
			}
		}
		return fn
	}
}

// table compiles a table constructor. The fields are evaluated in source order, and positional fields are stored last.
func (c *compiler) table(n *tableNode) expr {
	if len(n.fields) == 0 {
		return func(f *frame) Value { return f.t.NewTable() }
	}
	keys, values := make([]expr, len(n.fields)), make([]expr, len(n.fields))
	listed, plain := 0, true
	var last multi
	for i, field := range n.fields {
		switch {
		case field.key != nil:
			k, is := field.key.(*constant)
			if is {
				_, is = k.v.(string)
			}
			plain = plain && is
			keys[i] = c.expr(field.key)
		case i == len(n.fields)-1 && isMulti(field.value):
			last = c.multi(field.value)
			continue
		default:
			listed++
		}
		values[i] = c.expr(field.value)
	}
	if last != nil {
		keys, values = keys[:len(keys)-1], values[:len(values)-1]
	}
	return func(f *frame) Value {
		t := f.t.NewTable()
		stack, top := f.t.stack, f.t.top
		f.t.hold(t)
		list, n := f.t.alloc(listed), 0
		for i, value := range values {
			if keys[i] == nil {
				list[n] = value(f)
				n++
				continue
			}
			k := keys[i](f)
			f.t.rawSet(t, k, f.evalHolding(k, value))
		}
		if last != nil {
			list = f.t.extend(list, last(f))
		}
		if plain {
			f.t.Charge(itemSize * len(list))
			t.list = append(t.list, list...)
			t.trim()
		} else {
			for i, v := range list {
				f.t.rawSet(t, number(float64(i+1)), v)
			}
		}
		f.t.stack, f.t.top = stack, top
		return t
	}
}

// call compiles a function call. The stack space for the arguments is released when the call returns.
func (c *compiler) call(n *call) multi {
	prepare := c.prepare(n)
	return func(f *frame) []Value {
		stack, top := f.t.stack, f.t.top
		fn, args := prepare(f)
		ret := f.t.call(fn, args)
		f.t.stack, f.t.top = stack, top
		return ret
	}
}

// prepare compiles the part of the Lua call n that evaluates the function and its arguments. The returned closure does
// not make the call itself. Its caller must restore the stack.
func (c *compiler) prepare(n *call) func(f *frame) (*Function, []Value) {
	c.enterLevel()
	defer func() { c.depth-- }()
	object, words := c.expr(n.f), n.args
	// Drop the arguments' syntax trees to save memory. The call node is kept only to name the function in error
	// messages.
	n.args = nil
	if n.method == "" {
		args := c.list(words, 0)
		return func(f *frame) (*Function, []Value) {
			v := object(f)
			f.t.hold(v)
			args := args(f)
			f.line, f.method = n.line, false
			if fn, is := v.(*Function); is {
				return fn, args
			}
			return f.t.callable(v, args, n)
		}
	}
	args := c.list(words, 1)
	method := &index{n.f, &constant{n.method}, n.line}
	return func(f *frame) (*Function, []Value) {
		o := object(f)
		f.t.hold(o)
		f.line = n.line
		v := f.t.index(o, n.method, method)
		f.t.hold(v)
		args := args(f)
		args[0] = o
		f.line, f.method = n.line, true
		if fn, is := v.(*Function); is {
			return fn, args
		}
		return f.t.callable(v, args, n)
	}
}

// tailCall compiles "return f(x)". If f is a Lua function, the current frame is popped before f runs.
func (c *compiler) tailCall(n *call) step {
	prepare := c.prepare(n)
	return func(f *frame) signal {
		stack, top := f.t.stack, f.t.top
		fn, args := prepare(f)
		if fn.native != nil {
			f.ret = f.t.call(fn, args)
			f.t.stack, f.t.top = stack, top
			return returned
		}
		f.tail, f.t.tailArgs = fn, append(f.t.tailArgs[:0], args...)
		return tailCall
	}
}

func (c *compiler) unary(n *unary) expr {
	a := c.expr(n.a)
	switch n.op {
	case "not":
		return func(f *frame) Value { return !isTruthy(a(f)) }
	case "#":
		return func(f *frame) Value {
			v := a(f)
			switch v := v.(type) {
			case string:
				return number(float64(len(v)))
			case *Table:
				return number(float64(len(v.list)))
			}
			f.line = n.line
			return f.t.failOperand(n.a, v, "get length of")
		}
	}
	return func(f *frame) Value {
		v := a(f)
		if x, is := v.(float64); is {
			return number(-x)
		}
		f.line = n.line
		return f.t.arithmetic("__unm", v, v, n.a, n.a)
	}
}

func (c *compiler) binary(n *binary) expr {
	a, b := c.expr(n.a), c.expr(n.b)
	switch n.op {
	case "and":
		return func(f *frame) Value {
			if v := a(f); !isTruthy(v) {
				return v
			}
			return b(f)
		}
	case "or":
		return func(f *frame) Value {
			if v := a(f); isTruthy(v) {
				return v
			}
			return b(f)
		}
	case "==":
		return func(f *frame) Value {
			x := a(f)
			return f.equal(x, f.evalHolding(x, b), n.line)
		}
	case "~=":
		return func(f *frame) Value {
			x := a(f)
			return !f.equal(x, f.evalHolding(x, b), n.line)
		}
	case "<":
		return func(f *frame) Value {
			x := a(f)
			return f.less(x, f.evalHolding(x, b), n.line)
		}
	case "<=":
		return func(f *frame) Value {
			x := a(f)
			return f.lessOrEqual(x, f.evalHolding(x, b), n.line)
		}
	case ">":
		return func(f *frame) Value {
			x := a(f)
			return f.less(f.evalHolding(x, b), x, n.line)
		}
	case ">=":
		return func(f *frame) Value {
			x := a(f)
			return f.lessOrEqual(f.evalHolding(x, b), x, n.line)
		}
	}
	op := operators[n.op]
	return func(f *frame) Value {
		x := a(f)
		y := f.evalHolding(x, b)
		if x, is := x.(float64); is {
			if y, is := y.(float64); is {
				return number(op.do(x, y))
			}
		}
		f.line = n.line
		return f.t.arithmetic(op.event, x, y, n.a, n.b)
	}
}
