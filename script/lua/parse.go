package lua

import (
	"fmt"
	"strings"
)

// parser makes the syntax tree.
type parser struct {
	lexer
	scope           *functionScope
	internedStrings map[string]Value // equal strings share one object, which makes comparing them fast
	nestingDepth    int
}

// parse reads a whole text. It panics with a *SyntaxError if the text is wrong.
func parse(u *compilationUnit, text string) *body {
	main := &body{variadic: true}
	p := &parser{lexer: lexer{compilationUnit: u, chunkName: shownSource(u.sourceName), sourceText: text, line: 1, prevTokenLine: 1},
		internedStrings: map[string]Value{}}
	p.scope = &functionScope{body: main}
	if len(text) > 0 && text[0] == '#' { // a shebang line
		for p.pos < len(text) && text[p.pos] != '\n' {
			p.pos++
		}
	}
	p.next()
	main.block = p.block()
	if p.tokenKind != tokenEnd {
		p.expected(tokenEnd)
	}
	main.endLine = p.line
	return main
}

func (p *parser) constant(s string) Value {
	v, ok := p.internedStrings[s]
	if !ok {
		v = String(s)
		if p.loaded != nil { // the string may outlive the code, and must count then
			v.object.memoryCountEpoch, v.str().text = 0, strings.Clone(s)
		}
		p.internedStrings[s] = v
	}
	return v
}

func (p *parser) enter() {
	p.nestingDepth++
	if p.nestingDepth > nestingMax {
		p.failNear("chunk has too many syntax levels", "")
	}
}

func (p *parser) leave() { p.nestingDepth-- }

func (p *parser) expected(t token) { p.fail("'" + t.String() + "' expected") }

// accept skips the current token if it is t.
func (p *parser) accept(t token) bool {
	if p.tokenKind != t {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(t token) {
	if !p.accept(t) {
		p.expected(t)
	}
}

// close expects the token that ends a construct, which began at line with opened.
func (p *parser) close(t, opened token, line int) {
	if p.accept(t) {
		return
	}
	if line == p.line {
		p.expected(t)
	}
	p.fail(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", t, opened, line))
}

func (p *parser) identifier() string {
	if p.tokenKind != tokenName {
		p.expected(tokenName)
	}
	name := p.tokenText
	p.next()
	return name
}

// ends reports whether a block ends here.
func (p *parser) ends() bool {
	switch p.tokenKind {
	case tokenElse, tokenElseif, tokenEndWord, tokenEnd, tokenUntil:
		return true
	}
	return false
}

// block reads statements with a scope of their own.
func (p *parser) block() *block {
	active := len(p.scope.activeLocals)
	b := p.statements()
	p.scope.activeLocals = p.scope.activeLocals[:active]
	return b
}

func (p *parser) statements() *block {
	p.enter()
	defer p.leave()
	b := &block{}
	for !p.ends() {
		s, last := p.statement()
		b.statements = append(b.statements, s)
		p.accept(';')
		if last {
			break
		}
	}
	return b
}

func (p *parser) statement() (s statement, last bool) {
	line := p.line
	switch p.tokenKind {
	case tokenIf:
		return p.ifStatement(line), false
	case tokenWhile:
		p.next()
		w := &whileLoop{condition: p.expression()}
		p.expect(tokenDo)
		w.block = p.loop()
		p.close(tokenEndWord, tokenWhile, line)
		return w, false
	case tokenDo:
		p.next()
		b := p.block()
		p.close(tokenEndWord, tokenDo, line)
		return &doStatement{b}, false
	case tokenFor:
		return p.forLoop(line), false
	case tokenRepeat:
		return p.repeatLoop(line), false
	case tokenFunction:
		return p.functionStatement(line), false
	case tokenLocal:
		p.next()
		if p.accept(tokenFunction) {
			l := &localVariable{name: p.identifier()}
			p.declare(l)
			return &functionDeclaration{l, p.function(l.name, false, p.line)}, false
		}
		return p.localStatement(), false
	case tokenReturn:
		p.next()
		r := &returnStatement{line: line}
		if !p.ends() && p.tokenKind != ';' {
			r.values = p.expressions()
		}
		return r, true
	case tokenBreak:
		p.next()
		if p.scope.loopDepth == 0 {
			p.fail("no loop to break")
		}
		return &breakStatement{}, true
	}
	return p.expressionStatement(), false
}

func (p *parser) ifStatement(line int) statement {
	s := &ifStatement{}
	for more := true; more; {
		p.next()
		s.conditions = append(s.conditions, p.expression())
		p.expect(tokenThen)
		s.blocks = append(s.blocks, p.block())
		more = p.tokenKind == tokenElseif
	}
	if p.accept(tokenElse) {
		s.blocks = append(s.blocks, p.block())
	}
	p.close(tokenEndWord, tokenIf, line)
	return s
}

// loop reads the body of a loop. The locals are visible in it.
func (p *parser) loop(locals ...*localVariable) *block {
	active := len(p.scope.activeLocals)
	p.scope.loopDepth++
	for _, l := range locals {
		p.declare(l)
	}
	b := p.block()
	p.scope.loopDepth--
	p.scope.activeLocals = p.scope.activeLocals[:active]
	return b
}

func (p *parser) repeatLoop(line int) statement {
	p.next()
	active := len(p.scope.activeLocals)
	p.scope.loopDepth++
	r := &repeatLoop{block: p.statements()}
	p.close(tokenUntil, tokenRepeat, line)
	r.until = p.expression()
	p.scope.loopDepth--
	p.scope.activeLocals = p.scope.activeLocals[:active]
	return r
}

func (p *parser) forLoop(line int) statement {
	p.next()
	first := p.identifier()
	switch p.tokenKind {
	case '=':
		p.next()
		f := &numericLoop{local: &localVariable{name: first}, line: line}
		f.start = p.expression()
		p.expect(',')
		f.stop = p.expression()
		if p.accept(',') {
			f.step = p.expression()
		}
		p.expect(tokenDo)
		f.block = p.loop(f.local)
		p.close(tokenEndWord, tokenFor, line)
		return f
	case ',', tokenIn:
		f := &genericLoop{locals: []*localVariable{{name: first}}, line: line}
		for p.accept(',') {
			f.locals = append(f.locals, &localVariable{name: p.identifier()})
		}
		p.expect(tokenIn)
		f.line = p.line
		f.values = p.expressions()
		p.expect(tokenDo)
		f.block = p.loop(f.locals...)
		p.close(tokenEndWord, tokenFor, line)
		return f
	}
	p.fail("'=' or 'in' expected")
	return nil
}

func (p *parser) localStatement() statement {
	d := &declaration{}
	for {
		d.locals = append(d.locals, &localVariable{name: p.identifier()})
		if !p.accept(',') {
			break
		}
	}
	if p.accept('=') {
		d.values = p.expressions()
	}
	d.line = p.prevTokenLine
	for _, l := range d.locals {
		p.declare(l)
	}
	return d
}

// functionStatement is function a.b:c() end.
func (p *parser) functionStatement(line int) statement {
	p.next()
	name := p.identifier()
	target := p.resolve(name)
	method := false
	for !method && (p.tokenKind == '.' || p.tokenKind == ':') {
		method = p.tokenKind == ':'
		p.next()
		key := p.identifier()
		name = key
		target = &index{target, &constant{p.constant(key)}, p.prevTokenLine}
	}
	f := p.function(name, method, line)
	return &assignment{[]expression{target}, []expression{f}, line}
}

func (p *parser) expressionStatement() statement {
	e := p.suffixed()
	if c, ok := e.(*call); ok {
		return &callStatement{c}
	}
	a := &assignment{}
	for {
		switch e.(type) {
		case *localRef, *upvalue, *global, *index:
		default:
			p.fail("syntax error")
		}
		a.targets = append(a.targets, e)
		if len(a.targets) > nestingMax-p.nestingDepth {
			p.limit(nestingMax-p.nestingDepth, "variables in assignment")
		}
		if !p.accept(',') {
			break
		}
		e = p.suffixed()
	}
	p.expect('=')
	a.values = p.expressions()
	a.line = p.prevTokenLine
	return a
}
