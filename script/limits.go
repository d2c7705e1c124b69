package script

import (
	"bytes"
	"strings"

	"github.com/redoubt-db/redoubt/script/lua"
)

// Limits are the limits of one run. LimitError says which of them was exceeded.
type (
	Limits     = lua.Limits
	LimitError = lua.LimitError
)

// Steps is the resource of a LimitError for steps. The only other resource is memory.
const Steps = lua.Steps

// CompileCost is the cost of compiling a text or loading a library. It is computed, not measured,
// so it is the same on all nodes.
type CompileCost struct{ Steps, Bytes int64 }

// Add adds another cost.
func (c *CompileCost) Add(o CompileCost) { c.Steps, c.Bytes = c.Steps+o.Steps, c.Bytes+o.Bytes }

// Within reports whether c is within the limits. Limits below the defaults count as the defaults,
// so that lowering them for runs does not reject stored scripts.
func (c CompileCost) Within(l Limits) bool {
	return !l.StrictAccounting || c.Steps <= max(l.StepsMax, lua.DefaultLimits.StepsMax) &&
		c.Bytes <= max(l.BytesMax, lua.DefaultLimits.BytesMax)
}

// ErrTooLarge is the reply for a text whose CompileCost is not within the limits.
const ErrTooLarge CompileError = "ERR the script is too large to compile; script-memory-max and script-steps-max set the limits"

// bytesOfFirstLine is the memory needed per byte to split a "#!" line into words.
const bytesOfFirstLine = 64

// firstLineCost returns the cost of reading the flags or the name in a text.
func firstLineCost(text string) CompileCost {
	if !strings.HasPrefix(text, "#!") {
		return CompileCost{}
	}
	return CompileCost{Bytes: int64(strings.IndexByte(text, '\n')+1) * bytesOfFirstLine}
}

// compile compiles a text and adds the cost to c. It stops with ErrTooLarge as soon as c exceeds
// the limits.
func (c *CompileCost) compile(source, text string, l Limits, q *lua.CallQuery) (chunk *lua.Chunk, err error) {
	defer func() {
		if !c.Within(l) {
			recover()
			err = ErrTooLarge
		}
	}()
	return lua.CompileWithCalls(source, text, func(steps, bytes int) {
		if c.Add(CompileCost{int64(steps), int64(bytes)}); !c.Within(l) {
			panic(ErrTooLarge)
		}
	}, q)
}

// NumberSteps returns the steps for an argument that a command may read as a score. Some numbers,
// such as 5e-324, take as long to read as many commands take to run. Other texts cost nothing.
func NumberSteps(arg []byte) int {
	const plainMax = 24 // bytes of a number without an exponent that is read quickly
	if len(arg) < len("1e309") || arg[0] > '9' || len(arg) <= plainMax && bytes.IndexByte(arg, 'e') < 0 && bytes.IndexByte(arg, 'E') < 0 {
		return 0
	}
	text := strings.TrimLeft(string(arg), "( ")
	if strings.Trim(text, "+-.0123456789eE") != "" {
		return 0
	}
	f, _ := lua.ScanNumber(text)
	return 2 * lua.ScanSteps(text, f) // it is parsed here too
}
