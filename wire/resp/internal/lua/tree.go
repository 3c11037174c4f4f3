package lua

// The syntax tree. Names are resolved: a name is a local variable, one of an enclosing function, or global.

// A node is an expression.
type node interface{}

type (
	constant struct{ v Value }
	varargs  struct{}
	global   struct {
		name string
		line int
	}
	local struct{ v *variable }
	// An outer is a variable of an enclosing function: the place of its cell in Function.up.
	upvalue struct {
		i    int
		name string
	}
	index struct {
		object, key node
		line        int
	}
	call struct {
		f      node // the object, if a method is called
		method string
		args   []node
		line   int
	}
	binary struct {
		op   string
		a, b node
		line int
	}
	concat struct { // a .. b .. c
		parts []node
		lines []int // of each operator
	}
	unary struct {
		op   string
		a    node
		line int
	}
	// A single is an expression in parentheses, which has one value.
	parenExpr struct{ a node }
	tableNode struct{ fields []field }
	function  struct{ *proto }
)

// A field is one of a table's constructor. Those without a key have 1, 2, 3 and so on.
type field struct{ key, value node }

// A variable is a local one.
type variable struct {
	name string
	slot int
	// captured variables are used by an inner function: their slot has a cell.
	captured bool
	used     bool
}

// A proto is a function as it is written.
type proto struct {
	name   string // of the text
	params []*variable
	vararg bool
	arg    *variable // nil: the function does not use it
	// usesRest: the function uses ... itself, so that arg is nil and no table of it.
	usesRest bool
	slots    int       // for local variables
	up       []capture // what Function.up is made of
	levels   int       // how deeply its expressions are nested: so much stack does a call take
	block    []statement
	body     step // the block, compiled
}

// A capture is where a new function finds a variable: in a slot of the function that makes it, or in its up.
type capture struct {
	from *variable
	i    int
}

// A statement is one of these, or a call.
type statement interface{}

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
		blocks [][]statement // one more, if there is an else
	}
	numericFor struct {
		v                    *variable
		start, end, stepSize node
		block                []statement
		line                 int
	}
	genericFor struct {
		vars   []*variable
		state  int // the first of three slots
		values []node
		block  []statement
		line   int
	}
	returnNode struct{ values []node }
	breakNode  struct{}
)
