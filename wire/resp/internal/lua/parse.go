package lua

import (
	"fmt"
	"slices"
)

const (
	maxNesting  = 200 // maximum nesting depth of blocks and expressions, as in Lua
	maxLocals   = 200 // maximum live local variables per function, as in Lua
	maxUpvalues = 60  // maximum upvalues per function, as in Lua
	// maxChain is the maximum length of a chain of operators, field accesses or calls in one expression. Each link uses
	// Go stack space.
	maxChain = 500
)

type parser struct {
	scanner
	t, ahead token
	hasAhead bool
	fn       *scope
	active   []binding      // local variables in scope, including shadowed ones
	visible  map[string]int // maps a variable name to the index of its innermost declaration in the slice active
	nesting  int
	lastLine int // line number of the previous token
}

// A scope holds the parser's state for the function that is being parsed.
type scope struct {
	*proto
	outer *scope
	line  int // line on which the function begins
	used  int // number of local variable slots in use
	loops int
	names []*variable // outer variables that the function captures, in the same order as proto.up
}

// A binding is a local variable in scope, together with the function that declares it. If the variable shadows another,
// the int field is the index of that other variable in parser.active. Otherwise it is 0.
type binding struct {
	*variable
	owner *scope
	hides int
}

func parse(name, src string) *proto {
	p := &parser{scanner: scanner{name: name, src: src, line: 1}, visible: make(map[string]int)}
	p.active = make([]binding, 1) // index 0 is reserved to mean "no variable"
	p.open(0)
	p.fn.vararg = true
	p.advance()
	p.fn.block = p.block()
	if p.t.kind != endToken {
		p.unexpected("'<eof>' expected")
	}
	return p.fn.proto
}

func (p *parser) open(line int) { p.fn = &scope{proto: &proto{name: p.name}, outer: p.fn, line: line} }

func (p *parser) advance() {
	p.lastLine = p.t.line
	if p.hasAhead {
		p.t, p.hasAhead = p.ahead, false
		return
	}
	p.t = p.next()
}

func (p *parser) lookahead() string {
	if !p.hasAhead {
		p.ahead, p.hasAhead = p.next(), true
	}
	return p.ahead.kind
}

// unexpected aborts parsing with a syntax error at the current token.
func (p *parser) unexpected(message string) {
	near := p.t.kind
	switch near {
	case nameToken, stringToken:
		near = p.t.text
	case numberToken:
		near = FormatNumber(p.t.number)
	}
	p.fail(p.t.line, message, near)
}

func (p *parser) accept(kind string) bool {
	if p.t.kind != kind {
		return false
	}
	p.advance()
	return true
}

func (p *parser) expect(kind string) {
	if !p.accept(kind) {
		p.unexpected("'" + kind + "' expected")
	}
}

// expectClosing consumes a closing token of the given kind, such as "end", and reports a syntax error if it is missing.
// The parameters opened and line are the matching opening token and its line number, for the error message.
func (p *parser) expectClosing(kind, opened string, line int) {
	if p.t.kind != kind && line != p.t.line {
		p.unexpected(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", kind, opened, line))
	}
	p.expect(kind)
}

func (p *parser) expectName() string {
	name := p.t.text
	if p.t.kind != nameToken {
		p.unexpected("'<name>' expected")
	}
	p.advance()
	return name
}

// nest increments the parser's nesting depth, and reports a syntax error if the depth exceeds maxNesting. The caller
// must call p.leave afterwards.
func (p *parser) nest() {
	p.nesting++
	if p.nesting > maxNesting {
		p.fail(p.t.line, "chunk has too many syntax levels", "")
	}
}

func (p *parser) leave() { p.nesting-- }

// declare creates a local variable and assigns it an index in the function's call frame. The variable is not in scope
// until it is passed to parser.activate.
func (p *parser) declare(name string) *variable {
	v := &variable{name: name, slot: p.fn.used}
	p.allocSlots(1)
	return v
}

func (p *parser) allocSlots(slots int) int {
	first := p.fn.used
	p.fn.used += slots
	if p.fn.used > maxLocals {
		p.tooMany(p.fn, maxLocals, "local variables")
	}
	p.fn.slots = max(p.fn.slots, p.fn.used)
	return first
}

// tooMany reports a syntax error because the function s exceeds a limit. The parameter what names the limited items,
// such as "upvalues".
func (p *parser) tooMany(s *scope, limit int, what string) {
	name := "main function"
	if s.outer != nil {
		name = fmt.Sprintf("function at line %d", s.line)
	}
	p.fail(p.t.line, fmt.Sprintf("%s has more than %d %s", name, limit, what), "")
}

func (p *parser) activate(vars ...*variable) {
	for _, v := range vars {
		p.active = append(p.active, binding{v, p.fn, p.visible[v.name]})
		p.visible[v.name] = len(p.active) - 1
	}
}

// A blockStart records which local variables existed when the parser entered a Lua block, so that it can drop the
// block's own variables at the end.
type blockStart struct{ active, used int }

func (p *parser) begin() blockStart { return blockStart{len(p.active), p.fn.used} }

// end leaves the block that began at b. The block's local variables go out of scope, and their slots are freed.
func (p *parser) end(b blockStart) {
	for i := len(p.active) - 1; i >= b.active; i-- {
		p.visible[p.active[i].name] = p.active[i].hides
	}
	p.active, p.fn.used = p.active[:b.active], b.used
}

// resolve returns the syntax node for a variable name: a local, an upvalue or a global.
func (p *parser) resolve(name string) node {
	i := p.visible[name]
	if i == 0 {
		return &global{name, p.t.line}
	}
	b := p.active[i]
	b.used = true
	if b.owner == p.fn {
		return &local{b.variable}
	}
	b.captured = true
	return &upvalue{p.capture(p.fn, b), name}
}

// capture makes the outer local variable b accessible to the Lua function s, and returns b's index among the upvalues
// (captured variables) of s. If other functions are nested between b's declaration and s, they capture b too.
func (p *parser) capture(s *scope, b binding) int {
	if i := slices.Index(s.names, b.variable); i >= 0 {
		return i
	}
	from := capture{from: b.variable}
	if s.outer != b.owner {
		from = capture{i: p.capture(s.outer, b)}
	}
	if len(s.up) == maxUpvalues {
		p.tooMany(s, maxUpvalues, "upvalues")
	}
	s.up, s.names = append(s.up, from), append(s.names, b.variable)
	return len(s.up) - 1
}

// block parses statements up to the token that closes the block. Variables declared in the block then go out of scope.
func (p *parser) block() []statement {
	p.nest()
	defer p.leave()
	defer p.end(p.begin())
	return p.statements()
}

func (p *parser) blockEnds() bool {
	switch p.t.kind {
	case endToken, "end", "else", "elseif", "until":
		return true
	}
	return false
}

func (p *parser) statements() (all []statement) {
	for !p.blockEnds() {
		s, last := p.statement()
		all = append(all, s)
		p.accept(";")
		if last {
			break
		}
	}
	return all
}

func (p *parser) statement() (s statement, last bool) {
	line := p.t.line
	switch kind := p.t.kind; kind {
	case "if":
		return p.ifStatement(line), false
	case "while":
		p.advance()
		w := &whileNode{cond: p.expression()}
		p.expect("do")
		w.block = p.loop()
		p.expectClosing("end", kind, line)
		return w, false
	case "do":
		p.advance()
		b := &doBlock{p.block()}
		p.expectClosing("end", kind, line)
		return b, false
	case "for":
		return p.forStatement(line), false
	case "repeat":
		return p.repeatStatement(line), false
	case "function":
		return p.functionStatement(line), false
	case "local":
		p.advance()
		if p.accept("function") {
			v := p.declare(p.expectName())
			p.activate(v)
			return &localFunction{v, p.functionBody(line, false)}, false
		}
		return p.localStatement(), false
	case "return":
		p.advance()
		r := &returnNode{}
		if !p.blockEnds() && p.t.kind != ";" {
			r.values = p.expressions()
		}
		return r, true
	case "break":
		p.advance()
		if p.fn.loops == 0 {
			p.unexpected("no loop to break")
		}
		return &breakNode{}, true
	}
	return p.expressionStatement(line), false
}

func (p *parser) loop() []statement {
	p.fn.loops++
	defer func() { p.fn.loops-- }()
	return p.block()
}

func (p *parser) ifStatement(line int) statement {
	s := &ifNode{}
	for more := true; more; more = p.t.kind == "elseif" {
		p.advance()
		s.conds = append(s.conds, p.expression())
		p.expect("then")
		s.blocks = append(s.blocks, p.block())
	}
	if p.accept("else") {
		s.blocks = append(s.blocks, p.block())
	}
	p.expectClosing("end", "if", line)
	return s
}

func (p *parser) repeatStatement(line int) statement {
	p.advance()
	p.nest()
	defer p.leave()
	defer p.end(p.begin())
	p.fn.loops++
	s := &repeatNode{block: p.statements()}
	p.fn.loops--
	p.expectClosing("until", "repeat", line)
	// Parse the "until" condition before leaving the scope, because Lua lets it use the loop body's local variables.
	s.until = p.expression()
	return s
}

func (p *parser) forStatement(line int) statement {
	p.advance()
	names := []string{p.expectName()}
	defer p.end(p.begin())
	if p.accept("=") {
		s := &numericFor{line: line, start: p.expression()}
		p.expect(",")
		s.end = p.expression()
		if p.accept(",") {
			s.stepSize = p.expression()
		}
		p.expect("do")
		s.v = p.declare(names[0])
		p.activate(s.v)
		s.block = p.loop()
		p.expectClosing("end", "for", line)
		return s
	}
	for p.accept(",") {
		names = append(names, p.expectName())
	}
	if p.t.kind != "in" {
		p.unexpected("'=' or 'in' expected")
	}
	p.advance()
	s := &genericFor{line: line, values: p.expressions()}
	p.expect("do")
	s.state = p.allocSlots(3)
	for _, name := range names {
		s.vars = append(s.vars, p.declare(name))
	}
	p.activate(s.vars...)
	s.block = p.loop()
	p.expectClosing("end", "for", line)
	return s
}

func (p *parser) functionStatement(line int) statement {
	p.advance()
	to := p.resolve(p.expectName())
	method := false
	for !method && (p.t.kind == "." || p.t.kind == ":") {
		method = p.t.kind == ":"
		p.advance()
		to = &index{to, &constant{p.expectName()}, line}
	}
	return &assign{to: []node{to}, values: []node{p.functionBody(line, method)}, line: line}
}

func (p *parser) localStatement() statement {
	names := []string{p.expectName()}
	for p.accept(",") {
		names = append(names, p.expectName())
	}
	s := &localNode{}
	if p.accept("=") {
		s.values = p.expressions()
	}
	for _, name := range names {
		s.vars = append(s.vars, p.declare(name))
	}
	p.activate(s.vars...)
	return s
}

func (p *parser) expressionStatement(line int) statement {
	s := &assign{line: line}
	for more := true; more; more = p.accept(",") {
		e := p.suffixed()
		switch e := e.(type) {
		case *local, *upvalue, *global, *index:
		case *call:
			if s.to == nil && p.t.kind != "=" && p.t.kind != "," {
				return e
			}
			p.unexpected("syntax error")
		default:
			p.unexpected("syntax error")
		}
		s.to = append(s.to, e)
	}
	p.expect("=")
	s.values = p.expressions()
	return s
}

// functionBody parses a function's parameter list and body. If method is true, it adds the implicit parameter self.
func (p *parser) functionBody(line int, method bool) function {
	p.nest()
	defer p.leave()
	p.open(line)
	start := p.begin()
	if method {
		p.fn.params = append(p.fn.params, p.declare("self"))
	}
	p.expect("(")
	for p.t.kind != ")" {
		if p.accept("...") {
			p.fn.vararg, p.fn.arg = true, p.declare("arg")
			break
		}
		p.fn.params = append(p.fn.params, p.declare(p.expectName()))
		if p.t.kind != ")" {
			p.expect(",")
			if p.t.kind == ")" {
				p.unexpected("<name> or '...' expected")
			}
		}
	}
	p.activate(p.fn.params...)
	if p.fn.arg != nil {
		p.activate(p.fn.arg)
	}
	p.expect(")")
	p.fn.block = p.block()
	if p.fn.arg != nil && !p.fn.arg.used {
		p.fn.arg = nil
	}
	p.expectClosing("end", "function", line)
	f := function{p.fn.proto}
	p.end(start)
	p.fn = p.fn.outer
	return f
}
