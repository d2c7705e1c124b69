package lua

// function is the object for a library function or a script's function.
type function struct {
	objectHeader
	iterator         iteratorKind // set for next and the iterator of ipairs, which loops run without a call
	objectID         uint32
	accountedBytes   int // its accounted memory, if a script has compiled it
	goFunc           Function
	referencedValues []Value // values that goFunc refers to
	proto            *functionProto
	upvalues         []*upvalueCell
}

// iteratorKind identifies an iterator that loops run inline.
type iteratorKind uint8

const (
	iteratesKeys  iteratorKind = iota + 1 // next
	iteratesArray                         // what ipairs returns
)

// upvalueCell holds a local variable that a function captured. The register of the variable points
// to it.
type upvalueCell struct {
	objectHeader
	value Value
}

func newCell(v Value) Value {
	return Value{object: &(&upvalueCell{objectHeader{kind: kindCell}, v}).objectHeader}
}

// functionProto is a compiled function. Nothing changes it, so many states may run it at the same
// time.
type functionProto struct {
	sourceName        string // as passed to Compile
	paramCount        int
	variadic          bool
	argTableRegister  int             // register of the table arg, or -1
	needsArgTable     bool            // the table arg has to be made
	capturedParamRegs []uint8         // registers of captured parameters
	upvalueSources    []upvalueSource // the upvalues
	codeSites         []codeSite
	loaded            *loadedCode // the text that it is part of, if a script has compiled that
	callCost          stepCost    // what a call costs, which depends on the size of the function
	goStackHeight     int         // how deeply its Go functions call each other
	runBody           exec
}

// upvalueSource says where a new function finds an upvalue: in a register of the function that
// creates it, or among that function's upvalues.
type upvalueSource struct {
	inRegister bool
	index      int
}

// codeSite is a position in a function where code may fail, call or allocate.
type codeSite struct {
	line          int32
	liveRegisters int32       // registers in use there
	firstOperand  operandName // the function that is called, or the first operand
	secondOperand operandName // the second operand
}

// operandName is a value's name for error texts.
type operandName struct {
	variableKind string // local, global, upvalue, field or method; none if the value has no name
	name         string
}

// describe returns the text for a value of a kind.
func (o operandName) describe(k Kind) string {
	if o.variableKind == "" {
		return "a " + k.String() + " value"
	}
	return o.variableKind + " '" + o.name + "' (a " + k.String() + " value)"
}

// Chunk is a compiled text.
type Chunk struct {
	mainFunction    *functionProto
	callSites       []CallSite
	hasAllCallSites bool
}

// Compile compiles a text. Error texts show the source as in Lua: "@user_script" becomes
// "user_script:1: ...". The error is a *SyntaxError.
func Compile(source, text string) (*Chunk, error) {
	return CompileMetered(source, text, func(int, int) {})
}

// CompileMetered is Compile for a text that may be too large. The meter receives the same values on
// every machine, and its panic propagates.
func CompileMetered(source, text string, m CompileMeter) (*Chunk, error) {
	return CompileWithCalls(source, text, m, nil)
}

// CompileWithCalls is CompileMetered that also answers q, unless it is nil: see Chunk.CallSites.
func CompileWithCalls(source, text string, m CompileMeter, q *CallQuery) (*Chunk, error) {
	return (&compilationUnit{sourceName: source, meter: m, callQuery: q}).compile(text)
}

func (u *compilationUnit) compile(text string) (chunk *Chunk, err error) {
	u.meter(stepsOfChunk+len(text), bytesOfChunk+len(u.sourceName)+copiesOfText*len(text))
	defer func() {
		switch e := recover().(type) {
		case nil:
		case *SyntaxError:
			err = e
		default:
			panic(e)
		}
	}()
	main := parse(u, text)
	chunk = &Chunk{mainFunction: compile(u, main)}
	if u.callQuery != nil && len(text) <= queriedBytesMax {
		chunk.callSites, chunk.hasAllCallSites = findCalls(u.callQuery, main)
	}
	return chunk, nil
}

// Load creates a function that runs a chunk. It may run any number of times, and receives its
// arguments as varargs. Scripts cannot detect whether a chunk was loaded before, so a program may
// load chunks on demand.
func (s *State) Load(c *Chunk) Value {
	return Value{object: &(&function{objectHeader: objectHeader{kind: KindFunction}, proto: c.mainFunction}).objectHeader}
}

// NewFunction creates a value from a library function. refs must list all values that f refers to,
// or the memory count misses them.
func (s *State) NewFunction(f Function, refs ...Value) Value {
	s.Charge(stepsClosure)
	s.Grow(bytesClosure + bytesSlot*len(refs))
	s.lastObjectID++
	return Value{object: &(&function{objectHeader: objectHeader{kind: KindFunction}, objectID: s.lastObjectID, goFunc: f,
		referencedValues: refs}).objectHeader}
}
