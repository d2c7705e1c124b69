package lua

// function is the object for a library function or a script's function.
type function struct {
	header
	iterator iteratorKind // set for next and the iterator of ipairs, which loops run without a call
	serial   uint32
	size     int // its accounted memory, if a script has compiled it
	native   Function
	refs     []Value // values that native refers to
	proto    *proto
	upvalues []*cell
}

// iteratorKind identifies an iterator that loops run inline.
type iteratorKind uint8

const (
	iteratesKeys  iteratorKind = iota + 1 // next
	iteratesArray                         // what ipairs returns
)

// cell holds a local variable that a function captured. The register of the variable points to it.
type cell struct {
	header
	v Value
}

func newCell(v Value) Value { return Value{p: &(&cell{header{kind: kindCell}, v}).header} }

// proto is a compiled function. Nothing changes it, so many states may run it at the same time.
type proto struct {
	source   string // as passed to Compile
	params   int
	variadic bool
	arg      int             // register of the table arg, or -1
	argUsed  bool            // the table arg has to be made
	boxed    []uint8         // registers of captured parameters
	captures []upvalueSource // the upvalues
	sites    []site
	loaded   *loadedCode // the text that it is part of, if a script has compiled that
	price    price       // what a call costs, which depends on the size of the function
	height   int         // how deeply its Go functions call each other
	run      exec
}

// upvalueSource says where a new function finds an upvalue: in a register of the function that
// creates it, or among that function's upvalues.
type upvalueSource struct {
	register bool
	index    int
}

// site is a position in a function where code may fail, call or allocate.
type site struct {
	line  int32
	live  int32   // registers in use there
	what  operand // the function that is called, or the first operand
	other operand // the second operand
}

// operand is a value's name for error texts.
type operand struct {
	scope string // local, global, upvalue, field or method; none if the value has no name
	name  string
}

// describe returns the text for a value of a kind.
func (o operand) describe(k Kind) string {
	if o.scope == "" {
		return "a " + k.String() + " value"
	}
	return o.scope + " '" + o.name + "' (a " + k.String() + " value)"
}

// Chunk is a compiled text.
type Chunk struct{ main *proto }

// Compile compiles a text. Error texts show the source as in Lua: "@user_script" becomes
// "user_script:1: ...". The error is a *SyntaxError.
func Compile(source, text string) (*Chunk, error) {
	return CompileMetered(source, text, func(int, int) {})
}

// CompileMetered is Compile for a text that may be too large. The meter receives the same values on
// every machine, and its panic propagates.
func CompileMetered(source, text string, m Meter) (*Chunk, error) {
	return (&unit{source: source, meter: m}).compile(text)
}

func (u *unit) compile(text string) (chunk *Chunk, err error) {
	u.meter(stepsOfChunk+len(text), bytesOfChunk+len(u.source)+copiesOfText*len(text))
	defer func() {
		switch e := recover().(type) {
		case nil:
		case *SyntaxError:
			err = e
		default:
			panic(e)
		}
	}()
	return &Chunk{compile(u, parse(u, text))}, nil
}

// Load creates a function that runs a chunk. It may run any number of times, and receives its
// arguments as varargs. Scripts cannot detect whether a chunk was loaded before, so a program may
// load chunks on demand.
func (s *State) Load(c *Chunk) Value {
	return Value{p: &(&function{header: header{kind: KindFunction}, proto: c.main}).header}
}

// NewFunction creates a value from a library function. refs must list all values that f refers to,
// or the memory count misses them.
func (s *State) NewFunction(f Function, refs ...Value) Value {
	s.Charge(stepsClosure)
	s.Grow(bytesClosure + bytesSlot*len(refs))
	s.serial++
	return Value{p: &(&function{header: header{kind: KindFunction}, serial: s.serial, native: f, refs: refs}).header}
}
