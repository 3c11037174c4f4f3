package lua

// This file defines the syntax tree. The parser has already resolved each name to a local variable, an upvalue or a
// global.

// A node is an expression in the syntax tree.
type node any

type (
	constant struct{ v Value }
	varargs  struct{}
	global   struct {
		name string
		line int
	}
	local struct{ v *variable }
	// An upvalue is a reference to a local variable of an enclosing function. i is the index of its cell in
	// Function.up.
	upvalue struct {
		i    int
		name string
	}
	index struct {
		object, key node
		line        int
	}
	call struct {
		f      node // the function, or the receiver in a method call
		method string
		args   []node
		line   int
	}
	binary struct {
		op   string
		a, b node
		line int
	}
	concat struct { // a chain of concatenations, such as a .. b .. c
		parts []node
		lines []int // source line of each operator
	}
	unary struct {
		op   string
		a    node
		line int
	}
	// A parenExpr is an expression in parentheses, which always yields exactly one value.
	parenExpr struct{ a node }
	tableNode struct{ fields []field }
	function  struct{ *proto }
)

// A field is one entry of a table constructor. Fields whose key is nil get the keys 1, 2, 3, ...
type field struct{ key, value node }

// A variable describes a local variable of a Lua function.
type variable struct {
	name string
	slot int
	// captured is true if an inner function uses the variable. The value is then stored in a heap-allocated cell, which
	// both functions share.
	captured bool
	used     bool
}

// A proto is a function prototype: the code and metadata that all closures of one Lua function definition share.
type proto struct {
	name   string // chunk name, used in error messages
	params []*variable
	vararg bool
	arg    *variable // the implicit variable arg, or nil if the function does not use it
	// usesRest is true if the function contains the expression "...". The implicit variable arg is then nil instead of
	// a table of the variadic arguments.
	usesRest bool
	slots    int       // number of local variable slots
	up       []capture // up describes each outer variable that the function captures.
	// levels is the deepest nesting in the function's body. Deeper nesting needs more Go stack per call.
	levels int
	block  []statement
	body   step // the function's statements, compiled to a Go closure
}

// A capture describes where a new Lua closure finds one of its upvalues (captured variables). If the field from is not
// nil, the upvalue is that local variable of the enclosing function. Otherwise i is an index into the enclosing
// function's own upvalues.
type capture struct {
	from *variable
	i    int
}

// A statement is a statement in the syntax tree: one of the types below, or a *call.
type statement any

type (
	localNode struct {
		vars   []*variable
		values []node
	}
	localFunction struct {
		v *variable
		f function
	}
	assign struct {
		to     []node
		values []node
		line   int
	}
	doBlock   struct{ block []statement }
	whileNode struct {
		cond  node
		block []statement
	}
	repeatNode struct {
		block []statement
		until node
	}
	ifNode struct {
		conds  []node
		blocks [][]statement // one block per condition, plus the else block if present
	}
	numericFor struct {
		v                    *variable
		start, end, stepSize node
		block                []statement
		line                 int
	}
	genericFor struct {
		vars []*variable
		// state is the first of three consecutive variable slots. They hold the loop's iterator function, its state and
		// its control value.
		state  int
		values []node
		block  []statement
		line   int
	}
	returnNode struct{ values []node }
	breakNode  struct{}
)
