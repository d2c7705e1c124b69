package lua

import "fmt"

// The compiler turns each node of the syntax tree into a Go function, which calls the functions of its child nodes. There is no bytecode:
// calling a function that was made for its operands is faster than decoding an instruction.

type (
	eval   func(c *Call) Value   // an expression's value
	test   func(c *Call) bool    // whether the expression is true
	spread func(c *Call) []Value // all its values, valid until the next call of any function
	exec   func(c *Call) signal  // a statement
)

// signal is how a statement ended.
type signal uint8

const (
	next     signal = iota // go on with the next statement
	broken                 // leave the loop
	returned               // the results are in the Call
	tail                   // call Call.first with Call.results in place of this function
)

// builder compiles one function.
type builder struct {
	unit   *unit
	proto  *proto
	free   int // the first register that is not in use
	nodes  int // compiled so far
	weight int // of the code so far: see weightPerStep
	depth  int // nodes around the one that is being compiled
	zero   Value
}

func compile(u *unit, f *body) *proto {
	if f.compiled != nil {
		return f.compiled
	}
	b := &builder{unit: u, proto: &proto{source: u.source, loaded: u.loaded, params: len(f.params), variadic: f.variadic, arg: -1}}
	p := b.proto
	p.sites = append(p.sites, site{line: int32(f.line)})
	for _, u := range f.upvalues {
		if u.local != nil {
			p.captures = append(p.captures, capturer{true, u.local.reg})
		} else {
			p.captures = append(p.captures, capturer{false, u.index})
		}
	}
	for _, l := range f.params {
		b.bind(l)
	}
	if f.arg != nil {
		b.bind(f.arg)
		p.arg, p.argUsed = f.arg.reg, !f.dots
	}
	for r, l := range append(f.params[:len(f.params):len(f.params)], f.arg) {
		if l != nil && l.captured {
			p.boxed = append(p.boxed, uint8(r))
		}
	}
	p.sites[0].live = int32(b.free)
	p.run = b.block(f.block)
	p.price = price{stepsCall + int64(b.nodes/nodesPerStep), stepsCall + int64((b.weight+p.params)/weightPerStep)}
	f.compiled = p
	return p
}

// bind gives a local the next register.
func (b *builder) bind(l *local) {
	l.reg = b.take(1)
	if l.captured {
		b.weight += weightOfCell
	}
}

// take returns the first of n new registers.
func (b *builder) take(n int) int {
	at := b.free
	b.free += n
	if b.free > registersMax {
		panic(&SyntaxError{fmt.Sprintf("%s:%d: function or expression too complex", shownSource(b.unit.source), b.proto.sites[len(b.proto.sites)-1].line)})
	}
	return at
}

// site notes a place in the source. Code that may fail there first stores the place's number in Call.site.
func (b *builder) site(line int, what, other operand) int32 {
	b.proto.sites = append(b.proto.sites, site{int32(line), int32(b.free), what, other})
	return int32(len(b.proto.sites) - 1)
}

// name is how error texts call a value.
func name(e expression) operand {
	switch e := e.(type) {
	case *localRef:
		return operand{"local", e.local.name}
	case *upvalue:
		return operand{"upvalue", e.name}
	case *global:
		return operand{"global", e.name.text}
	case *index:
		if k, ok := e.key.(*constant); ok && k.value.isString() {
			return operand{"field", k.value.str().text}
		}
		return operand{"field", "?"}
	case *single:
		return name(e.of)
	}
	return operand{}
}

// nested counts how deeply the Go functions of the compiled code call each other.
func (b *builder) nested() func() {
	b.nodes++
	b.weight++
	b.unit.descend()
	b.depth++
	b.proto.height = max(b.proto.height, b.depth)
	return func() {
		b.depth--
		b.unit.depth--
	}
}

// quiet reports whether an expression neither runs other code nor allocates memory. Then values that are held meanwhile need no register.
func quiet(e expression) bool {
	switch e := e.(type) {
	case *constant, *localRef, *upvalue, *dots:
		return true
	case *single:
		return quiet(e.of)
	}
	return false
}

// plain returns the register of a local that is not captured.
func plain(e expression) (r uint8, ok bool) {
	switch e := e.(type) {
	case *localRef:
		return uint8(e.local.reg), !e.local.captured
	case *single:
		return plain(e.of)
	}
	return 0, false
}

// fixed returns the value of a constant. In Lua 5.1, 0 and -0 share one constant within a function: the first of them.
func (b *builder) fixed(e expression) (v Value, ok bool) {
	c, ok := e.(*constant)
	if !ok {
		return Nil, false
	}
	if !c.value.isNumber() || c.value.float() != 0 {
		return c.value, true
	}
	if b.zero.IsNil() {
		b.zero = c.value
	}
	return b.zero, true
}

// several reports whether an expression may have any number of values.
func several(e expression) bool {
	switch e.(type) {
	case *call, *dots:
		return true
	}
	return false
}
