package lua

// precedence maps each binary operator to its left and right binding power. Higher values bind more tightly.
var precedence = map[string][2]int{
	"or": {1, 1}, "and": {2, 2},
	"<": {3, 3}, ">": {3, 3}, "<=": {3, 3}, ">=": {3, 3}, "~=": {3, 3}, "==": {3, 3},
	"..": {5, 4},
	"+":  {6, 6}, "-": {6, 6}, "*": {7, 7}, "/": {7, 7}, "%": {7, 7},
	"^": {10, 9},
}

const unaryPrecedence = 8

func (p *parser) expressions() []node {
	all := []node{p.expression()}
	for p.accept(",") {
		all = append(all, p.expression())
	}
	return all
}

func (p *parser) expression() node { return p.operation(0) }

// operation parses an expression by precedence climbing. It consumes only binary operators whose precedence is higher
// than limit.
func (p *parser) operation(limit int) node {
	p.nest()
	defer p.leave()
	var a node
	switch op := p.t.kind; op {
	case "not", "-", "#":
		line := p.t.line
		p.advance()
		a = p.operation(unaryPrecedence)
		if c, is := a.(*constant); is && op == "-" {
			if f, is := c.v.(float64); is {
				a = &constant{-f}
				break
			}
		}
		a = &unary{op, a, line}
	default:
		a = p.simple()
	}
	for chain := 0; ; chain++ {
		op, line := p.t.kind, p.t.line
		binds, is := precedence[op]
		if !is || binds[0] <= limit {
			return a
		}
		p.checkChainLength(chain)
		p.advance()
		b := p.operation(binds[1])
		if op != ".." {
			a = &binary{op, a, b, line}
			continue
		}
		c := &concat{[]node{a, b}, []int{line}}
		if rest, is := b.(*concat); is {
			c.parts, c.lines = append([]node{a}, rest.parts...), append(c.lines, rest.lines...)
		}
		a = c
	}
}

func (p *parser) checkChainLength(chain int) {
	if chain > maxChain {
		p.fail(p.t.line, "chunk has too many syntax levels", "")
	}
}

func (p *parser) simple() node {
	var a node
	switch p.t.kind {
	case numberToken:
		a = &constant{number(p.t.number)}
	case stringToken:
		a = &constant{p.t.text}
	case "nil":
		a = &constant{nil}
	case "true", "false":
		a = &constant{p.t.kind == "true"}
	case "...":
		if !p.fn.vararg {
			p.unexpected("cannot use '...' outside a vararg function")
		}
		p.fn.usesRest = true
		a = &varargs{}
	case "{":
		return p.table()
	case "function":
		line := p.t.line
		p.advance()
		return p.functionBody(line, false)
	default:
		return p.suffixed()
	}
	p.advance()
	return a
}

// suffixed parses a name or a parenthesized expression, followed by any number of field accesses and calls.
func (p *parser) suffixed() node {
	var a node
	line := p.t.line
	switch p.t.kind {
	case nameToken:
		a = p.resolve(p.t.text)
		p.advance()
	case "(":
		p.advance()
		a = &parenExpr{p.expression()}
		p.expectClosing(")", "(", line)
	default:
		p.unexpected("unexpected symbol")
	}
	for chain := 0; ; chain++ {
		p.checkChainLength(chain)
		line := p.t.line
		switch p.t.kind {
		case ".":
			p.advance()
			a = &index{a, &constant{p.expectName()}, line}
		case "[":
			p.advance()
			a = &index{a, p.expression(), line}
			p.expect("]")
		case ":":
			p.advance()
			name := p.expectName()
			a = &call{f: a, method: name, args: p.arguments(), line: line}
		case "(", "{", stringToken:
			a = &call{f: a, args: p.arguments(), line: line}
		default:
			return a
		}
	}
}

func (p *parser) arguments() []node {
	line := p.t.line
	switch p.t.kind {
	case stringToken:
		text := p.t.text
		p.advance()
		return []node{&constant{text}}
	case "{":
		return []node{p.table()}
	case "(":
		if line != p.lastLine {
			p.unexpected("ambiguous syntax (function call x new statement)")
		}
		p.advance()
		if p.accept(")") {
			return nil
		}
		all := p.expressions()
		p.expectClosing(")", "(", line)
		return all
	}
	p.unexpected("function arguments expected")
	return nil
}

func (p *parser) table() node {
	p.nest()
	defer p.leave()
	t, line := &tableNode{}, p.t.line
	p.expect("{")
	for p.t.kind != "}" {
		var f field
		switch {
		case p.t.kind == "[":
			p.advance()
			f.key = p.expression()
			p.expect("]")
			p.expect("=")
		case p.t.kind == nameToken && p.lookahead() == "=":
			f.key = &constant{p.expectName()}
			p.advance()
		}
		f.value = p.expression()
		t.fields = append(t.fields, f)
		if !p.accept(",") && !p.accept(";") {
			break
		}
	}
	p.expectClosing("}", "{", line)
	return t
}
