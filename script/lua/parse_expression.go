package lua

func (p *parser) expressions() []expression {
	all := []expression{p.expression()}
	for p.accept(',') {
		all = append(all, p.expression())
	}
	return all
}

func (p *parser) expression() expression { return p.operation(0) }

// priorities returns how strongly an operator binds on its left and right side. The operators ..
// and ^ group from the right.
func priorities(op token) (left, right int) {
	switch op {
	case tokenOr:
		return 1, 1
	case tokenAnd:
		return 2, 2
	case '<', '>', tokenLe, tokenGe, tokenNe, tokenEq:
		return 3, 3
	case tokenConcat:
		return 5, 4
	case '+', '-':
		return 6, 6
	case '*', '/', '%':
		return 7, 7
	case '^':
		return 10, 9
	}
	return 0, 0
}

const unaryPriority = 8

// operation reads an expression whose operators bind more strongly than above.
func (p *parser) operation(above int) expression {
	p.enter()
	defer p.leave()
	var left expression
	switch op := p.tokenKind; op {
	case '-', '#', tokenNot:
		p.next()
		left = p.unary(op, p.operation(unaryPriority))
	default:
		left = p.simple()
	}
	for links := 0; ; links++ {
		p.checkChainLength(links)
		op := p.tokenKind
		binds, right := priorities(op)
		if binds <= above {
			return left
		}
		p.next()
		left = p.join(op, left, p.operation(right))
	}
}

// checkChainLength limits chains of operators or calls, because each link makes the syntax tree
// deeper.
func (p *parser) checkChainLength(n int) {
	if n > linksMax {
		p.fail("function or expression too complex")
	}
}

// unary computes the result if the operand is constant.
func (p *parser) unary(op token, of expression) expression {
	if c, ok := of.(*constant); ok {
		if op == '-' && c.value.isNumber() && c.value.float() == c.value.float() {
			return &constant{Number(-c.value.float())}
		}
		if op == tokenNot {
			return &constant{Bool(!c.value.Truth())}
		}
	}
	return &unary{op, of, p.prevTokenLine}
}

func (p *parser) join(op token, left, right expression) expression {
	if op == tokenConcat {
		if c, ok := right.(*concatChain); ok {
			c.parts = append([]expression{left}, c.parts...)
			return c
		}
		return &concatChain{[]expression{left, right}, p.prevTokenLine}
	}
	a, ok1 := left.(*constant)
	if ok1 && (op == tokenAnd && a.value.Truth() || op == tokenOr && !a.value.Truth()) {
		return singleValue(right)
	}
	b, ok2 := right.(*constant)
	if ok1 && ok2 && a.value.isNumber() && b.value.isNumber() && isArithmetic(op) {
		// As in Lua, NaN and divisions by 0 are not computed before the script runs.
		if f := arithmetic(op, a.value.float(), b.value.float()); f == f && (op != '/' && op != '%' || b.value.float() != 0) {
			return &constant{Number(f)}
		}
	}
	return &binary{op, left, right, p.prevTokenLine}
}

func isArithmetic(op token) bool {
	switch op {
	case '+', '-', '*', '/', '%', '^':
		return true
	}
	return false
}

// simple reads an expression without operators.
func (p *parser) simple() expression {
	var e expression
	switch p.tokenKind {
	case tokenNumber:
		e = &constant{Number(p.tokenNumber)}
	case tokenString:
		e = &constant{p.constant(p.tokenText)}
	case tokenNil:
		e = &constant{Nil}
	case tokenTrue:
		e = &constant{True}
	case tokenFalse:
		e = &constant{False}
	case tokenDots:
		if !p.scope.body.variadic {
			p.fail("cannot use '...' outside a vararg function")
		}
		p.scope.body.dots = true
		e = &dots{}
	case '{':
		return p.table()
	case tokenFunction:
		line := p.line
		p.next()
		return p.function("", false, line)
	default:
		return p.suffixed()
	}
	p.next()
	return e
}

func (p *parser) primary() expression {
	switch p.tokenKind {
	case '(':
		line := p.line
		p.next()
		e := p.expression()
		p.close(')', '(', line)
		return singleValue(e)
	case tokenName:
		e := p.resolve(p.tokenText)
		p.next()
		return e
	}
	p.fail("unexpected symbol")
	return nil
}

// singleValue restricts an expression in parentheses: it has one value, and cannot be assigned to.
func singleValue(e expression) expression {
	switch e.(type) {
	case *call, *dots, *localRef, *upvalue, *global, *index:
		return &single{e}
	}
	return e
}

// suffixed reads a name or an expression in parentheses, with the fields and calls that follow it.
func (p *parser) suffixed() expression {
	e := p.primary()
	for links := 0; ; links++ {
		p.checkChainLength(links)
		switch p.tokenKind {
		case '.':
			p.next()
			key := p.identifier()
			e = &index{e, &constant{p.constant(key)}, p.prevTokenLine}
		case '[':
			p.next()
			key := p.expression()
			p.expect(']')
			e = &index{e, key, p.prevTokenLine}
		case ':':
			p.next()
			name := p.constant(p.identifier()).str()
			e = p.arguments(e, name)
		case '(', tokenString, '{':
			e = p.arguments(e, nil)
		default:
			return e
		}
	}
}

func (p *parser) arguments(function expression, method *stringObject) expression {
	c := &call{function: function, method: method, line: p.line}
	switch p.tokenKind {
	case tokenString:
		c.args = []expression{&constant{p.constant(p.tokenText)}}
		p.next()
	case '{':
		c.args = []expression{p.table()}
	case '(':
		if p.line != p.prevTokenLine {
			p.fail("ambiguous syntax (function call x new statement)")
		}
		line := p.line
		p.next()
		if p.tokenKind != ')' {
			c.args = p.expressions()
		}
		p.close(')', '(', line)
	default:
		p.fail("function arguments expected")
	}
	return c
}

func (p *parser) table() expression {
	line := p.line
	t := &table{line: line}
	p.expect('{')
	for p.tokenKind != '}' {
		var i item
		switch {
		case p.tokenKind == '[':
			p.next()
			i.key = p.expression()
			p.expect(']')
			p.expect('=')
		case p.tokenKind == tokenName && p.peek() == '=':
			i.key = &constant{p.constant(p.tokenText)}
			p.next()
			p.next()
		}
		i.value = p.expression()
		t.items = append(t.items, i)
		if !p.accept(',') && !p.accept(';') {
			break
		}
	}
	p.close('}', '{', line)
	return t
}

// function reads a function from its parameters on.
func (p *parser) function(name string, method bool, line int) *body {
	b := &body{name: name, line: line}
	p.scope = &functionScope{outer: p.scope, body: b}
	if method {
		b.params = append(b.params, &localVariable{name: "self"})
	}
	p.expect('(')
	for p.tokenKind != ')' {
		if p.accept(tokenDots) {
			b.variadic = true
			b.arg = &localVariable{name: "arg"}
			break
		}
		if p.tokenKind != tokenName {
			p.fail("<name> or '...' expected")
		}
		b.params = append(b.params, &localVariable{name: p.identifier()})
		if !p.accept(',') {
			break
		}
		if p.tokenKind == ')' {
			p.fail("<name> or '...' expected")
		}
	}
	for _, l := range b.params {
		p.declare(l)
	}
	if b.arg != nil {
		p.declare(b.arg)
	}
	p.expect(')')
	b.block = p.block()
	b.endLine = p.line
	p.close(tokenEndWord, tokenFunction, line)
	p.scope = p.scope.outer
	return b
}
