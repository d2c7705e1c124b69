package lua

import "fmt"

// The compiler turns each node of the syntax tree into a Go function, which calls the functions of
// its child nodes. There is no bytecode: calling a function that was made for its operands is
// faster than decoding an instruction.

type (
	eval      func(c *Call) Value       // an expression's value
	test      func(c *Call) bool        // whether the expression is true
	evalMulti func(c *Call) []Value     // all its values, valid until the next call of any function
	exec      func(c *Call) controlFlow // a statement
)

// controlFlow says how a statement ended.
type controlFlow uint8

const (
	flowNext     controlFlow = iota // continue with the next statement
	flowBreak                       // leave the loop
	flowReturn                      // the results are in the Call
	flowTailCall                    // call Call.first with Call.results instead of this function
)

// builder compiles one function.
type builder struct {
	unit    *unit
	proto   *proto
	freeReg int // the first register that is not in use
	nodes   int // compiled so far
	weight  int // of the code so far: see weightPerStep
	depth   int // nesting depth of the node that is being compiled
	zero    Value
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
			p.captures = append(p.captures, upvalueSource{true, u.local.reg})
		} else {
			p.captures = append(p.captures, upvalueSource{false, u.index})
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
	p.sites[0].live = int32(b.freeReg)
	p.run = b.block(f.block)
	p.price = price{stepsCall + int64(b.nodes/nodesPerStep), stepsCall + int64((b.weight+p.params)/weightPerStep)}
	f.compiled = p
	return p
}

// bind gives a local the next register.
func (b *builder) bind(l *local) {
	l.reg = b.allocRegs(1)
	if l.captured {
		b.weight += weightOfCell
	}
}

// allocRegs returns the first of n new registers.
func (b *builder) allocRegs(n int) int {
	at := b.freeReg
	b.freeReg += n
	if b.freeReg > registersMax {
		panic(&SyntaxError{
			fmt.Sprintf("%s:%d: function or expression too complex", shownSource(b.unit.source), b.proto.sites[len(b.proto.sites)-1].line),
		})
	}
	return at
}

// site records a position in the source and returns its index. Code that may fail there first
// stores the index in Call.site.
func (b *builder) site(line int, what, other operand) int32 {
	b.proto.sites = append(b.proto.sites, site{int32(line), int32(b.freeReg), what, other})
	return int32(len(b.proto.sites) - 1)
}

// operandOf returns the name that error messages use for a value.
func operandOf(e expression) operand {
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
		return operandOf(e.of)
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

// isPure reports whether an expression neither runs other code nor allocates memory. Values that
// wait while it is evaluated then need no register.
func isPure(e expression) bool {
	switch e := e.(type) {
	case *constant, *localRef, *upvalue, *dots:
		return true
	case *single:
		return isPure(e.of)
	}
	return false
}

// localRegister returns the register of a local that is not captured.
func localRegister(e expression) (r uint8, ok bool) {
	switch e := e.(type) {
	case *localRef:
		return uint8(e.local.reg), !e.local.captured
	case *single:
		return localRegister(e.of)
	}
	return 0, false
}

// constantOf returns the value of a constant. In Lua 5.1, 0 and -0 share one constant within a
// function: the first of them.
func (b *builder) constantOf(e expression) (v Value, ok bool) {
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

// isMultiValue reports whether an expression may have any number of values.
func isMultiValue(e expression) bool {
	switch e.(type) {
	case *call, *dots:
		return true
	}
	return false
}
