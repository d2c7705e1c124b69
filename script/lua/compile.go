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
	flowTailCall                    // call Call.firstResult with Call.results instead of this function
)

// functionCompiler compiles one function.
type functionCompiler struct {
	unit              *compilationUnit
	proto             *functionProto
	firstFreeRegister int // the first register that is not in use
	nodesCompiled     int // compiled so far
	codeWeight        int // of the code so far: see weightPerStep
	nestingDepth      int // nesting depth of the node that is being compiled
	zero              Value
}

func compile(u *compilationUnit, f *body) *functionProto {
	if f.compiled != nil {
		return f.compiled
	}
	b := &functionCompiler{unit: u, proto: &functionProto{
		sourceName: u.sourceName, loaded: u.loaded, paramCount: len(f.params), variadic: f.variadic, argTableRegister: -1,
	}}
	p := b.proto
	p.codeSites = append(p.codeSites, codeSite{line: int32(f.line)})
	for _, u := range f.upvalues {
		if u.outerLocal != nil {
			p.upvalueSources = append(p.upvalueSources, upvalueSource{true, u.outerLocal.register})
		} else {
			p.upvalueSources = append(p.upvalueSources, upvalueSource{false, u.outerUpvalueIndex})
		}
	}
	for _, l := range f.params {
		b.bind(l)
	}
	if f.arg != nil {
		b.bind(f.arg)
		p.argTableRegister, p.needsArgTable = f.arg.register, !f.dots
	}
	for r, l := range append(f.params[:len(f.params):len(f.params)], f.arg) {
		if l != nil && l.captured {
			p.capturedParamRegs = append(p.capturedParamRegs, uint8(r))
		}
	}
	p.codeSites[0].liveRegisters = int32(b.firstFreeRegister)
	p.runBody = b.block(f.block)
	p.callCost = stepCost{stepsCall + int64(b.nodesCompiled/nodesPerStep), stepsCall + int64((b.codeWeight+p.paramCount)/weightPerStep)}
	f.compiled = p
	return p
}

// bind gives a local the next register.
func (fc *functionCompiler) bind(l *localVariable) {
	l.register = fc.allocRegs(1)
	if l.captured {
		fc.codeWeight += weightOfCell
	}
}

// allocRegs returns the first of n new registers.
func (fc *functionCompiler) allocRegs(n int) int {
	at := fc.firstFreeRegister
	fc.firstFreeRegister += n
	if fc.firstFreeRegister > registersMax {
		panic(&SyntaxError{
			fmt.Sprintf("%s:%d: function or expression too complex",
				shownSource(fc.unit.sourceName), fc.proto.codeSites[len(fc.proto.codeSites)-1].line),
		})
	}
	return at
}

// site records a position in the source and returns its index. Code that may fail there first
// stores the index in Call.siteIndex.
func (fc *functionCompiler) site(line int, what, other operandName) int32 {
	fc.proto.codeSites = append(fc.proto.codeSites, codeSite{int32(line), int32(fc.firstFreeRegister), what, other})
	return int32(len(fc.proto.codeSites) - 1)
}

// operandOf returns the name that error messages use for a value.
func operandOf(e expression) operandName {
	switch e := e.(type) {
	case *localRef:
		return operandName{"local", e.local.name}
	case *upvalue:
		return operandName{"upvalue", e.name}
	case *global:
		return operandName{"global", e.name.text}
	case *index:
		if k, ok := e.key.(*constant); ok && k.value.isString() {
			return operandName{"field", k.value.str().text}
		}
		return operandName{"field", "?"}
	case *single:
		return operandOf(e.of)
	}
	return operandName{}
}

// nested counts how deeply the Go functions of the compiled code call each other.
func (fc *functionCompiler) nested() func() {
	fc.nodesCompiled++
	fc.codeWeight++
	fc.unit.descend()
	fc.nestingDepth++
	fc.proto.goStackHeight = max(fc.proto.goStackHeight, fc.nestingDepth)
	return func() {
		fc.nestingDepth--
		fc.unit.recursionDepth--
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
		return uint8(e.local.register), !e.local.captured
	case *single:
		return localRegister(e.of)
	}
	return 0, false
}

// constantOf returns the value of a constant. In Lua 5.1, 0 and -0 share one constant within a
// function: the first of them.
func (fc *functionCompiler) constantOf(e expression) (v Value, ok bool) {
	c, ok := e.(*constant)
	if !ok {
		return Nil, false
	}
	if !c.value.isNumber() || c.value.float() != 0 {
		return c.value, true
	}
	if fc.zero.IsNil() {
		fc.zero = c.value
	}
	return fc.zero, true
}

// isMultiValue reports whether an expression may have any number of values.
func isMultiValue(e expression) bool {
	switch e.(type) {
	case *call, *dots:
		return true
	}
	return false
}
