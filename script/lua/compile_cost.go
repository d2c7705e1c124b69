package lua

// A CompileMeter receives the steps and bytes that the compiler is about to use. It aborts the
// compiler by panicking.
type CompileMeter func(steps, bytes int)

// What compiling costs. The bytes are those of the syntax tree and of the compiled code together.
const (
	stepsOfChunk   = 300
	bytesOfChunk   = 1 << 10
	stepsOfToken   = 100
	bytesOfToken   = 200
	stepsOfLevel   = 200 // for each nesting level of the deepest expression, which uses the Go stack
	bytesOfLevel   = 2 << 10
	stepsOfCapture = 10 // for each upvalue of a function
	bytesOfCapture = 64
	freeLevels     = 20
	copiesOfText   = 2 // the text, and the strings in it
)

// compilationUnit is one text that is compiled.
type compilationUnit struct {
	sourceName                       string
	meter                            CompileMeter
	callQuery                        *CallQuery  // may be nil
	loaded                           *loadedCode // nil if many states may share the code
	recursionDepth, deepestRecursion int         // of the compiler's recursion
}

// loadedCode represents code that a script has compiled. All functions of that code refer to it, so
// its memory counts as long as one of them is reachable.
type loadedCode struct {
	objectHeader
	memoryBytes int
}

// descend records that the compiler enters a node.
func (u *compilationUnit) descend() {
	u.recursionDepth++
	if u.recursionDepth > max(u.deepestRecursion, freeLevels) {
		u.deepestRecursion = u.recursionDepth
		u.meter(stepsOfLevel, bytesOfLevel)
	}
}

// searchSteps returns the worst-case cost of resolving a name in a function and its enclosing
// functions.
func (s *functionScope) searchSteps(name string) int {
	names := 0
	for ; s != nil; s = s.outer {
		names += 1 + len(s.activeLocals) + len(s.body.upvalues)
	}
	return names * (1 + len(name)/compareBytesPerStep)
}
