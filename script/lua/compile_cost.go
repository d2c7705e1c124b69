package lua

// A Meter is told the steps and bytes that compiling is about to take. It stops the compiler by a panic.
type Meter func(steps, bytes int)

// What compiling costs. The bytes are those of the syntax tree and of the compiled code together.
const (
	stepsOfChunk   = 300
	bytesOfChunk   = 1 << 10
	stepsOfToken   = 100
	bytesOfToken   = 200
	stepsOfLevel   = 200 // for each level of the deepest expression, which takes Go's stack
	bytesOfLevel   = 2 << 10
	stepsOfCapture = 10 // for each upvalue of a function
	bytesOfCapture = 64
	levelsFree     = 20
	copiesOfText   = 2 // the text, and the strings in it
)

// unit is one text that is compiled.
type unit struct {
	source         string
	meter          Meter
	loaded         *loaded // nil if many states may share the code
	depth, deepest int     // of the compiler's recursion
}

// loaded stands for the code that a script has compiled. All functions of that code refer to it, so it counts as long as one is in use.
type loaded struct {
	header
	bytes int
}

// descend notes that the compiler enters a node.
func (u *unit) descend() {
	if u.depth++; u.depth > max(u.deepest, levelsFree) {
		u.deepest = u.depth
		u.meter(stepsOfLevel, bytesOfLevel)
	}
}

// searchSteps returns the most that it costs to look for a name in a function and in those around it.
func (s *scope) searchSteps(name string) int {
	names := 0
	for ; s != nil; s = s.outer {
		names += 1 + len(s.active) + len(s.body.upvalues)
	}
	return names * (1 + len(name)/comparedPerStep)
}
