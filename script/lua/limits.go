package lua

import "fmt"

// A script is limited in steps, in memory and in the depth of its calls. All three are counted from what the script does, and never
// measured. So a script ends at the same point on every machine.

// Steps of what the engine does. One is about 5 ns of work.
const (
	stepsLoop      = 1
	stepsCall      = 3
	stepsProtected = 12
	stepsPower     = 100 // also for functions that sum a series
	stepsClosure   = 20
	stepsNewString = 30 // plus one for each 16 bytes
	stepsNewTable  = 40
	stepsNewKey    = 70
	stepsCaught    = 90 // for an error that pcall catches
	stepsThread    = 400
	stepsResume    = 40

	bytesPerStep = 16
	nodesPerStep = 8 // a call, and a round of a loop, cost one step more for this many nodes of the syntax tree
)

// Bytes that objects count for.
const (
	bytesString  = 40 // plus its length
	bytesTable   = 64
	bytesSlot    = 16
	bytesNode    = 40
	bytesClosure = 64
	bytesUpvalue = 8
	bytesCell    = 24       // by the strict rules
	bytesThread  = 24 << 10 // including its goroutine
	bytesHeight  = 150      // of a goroutine's stack, for one nested Go call
)

// Limits are what one run may use.
type Limits struct {
	Steps int64 // about 5 ns each
	Bytes int64 // of all values in use at the same time

	// Strict counts all work and memory: see strict.go. Leave it out only to repeat a run that was made without it.
	Strict bool

	// Redis74 tells scripts the version 7.4 of Redis, not 7.0. The interpreter does not use it.
	Redis74 bool
}

// DefaultLimits are about a second and 128 MB.
var DefaultLimits = Limits{Steps: 200_000_000, Bytes: 128 << 20, Strict: true}

// Resource is what a script can run out of.
type Resource uint8

const (
	Steps Resource = iota + 1
	Bytes
)

// LimitError ends a run that passed a limit. No pcall catches it.
type LimitError struct {
	Resource Resource
	Limit    int64
}

func (e *LimitError) Error() string {
	if e.Resource == Steps {
		return fmt.Sprintf("the script took more than %d steps", e.Limit)
	}
	return fmt.Sprintf("the script holds more than %d bytes of memory", e.Limit)
}

// Charge counts steps, and ends the script when none are left. Library functions charge for their loops, about one step for 5 ns of work.
func (s *State) Charge(steps int) {
	s.steps -= int64(steps)
	if s.steps < 0 {
		s.spent()
	}
}

// Grow counts bytes, and ends the script if its values take too much memory. Call it before you allocate anything whose size a script can
// choose. NewString, NewTable and Table.Set call it themselves.
func (s *State) Grow(bytes int) {
	if s.room -= int64(bytes); s.room < 0 {
		s.count(int64(bytes))
	}
}

// pauseEvery is how many steps a script runs between two calls of the function of OnPause, which takes about a millisecond.
const pauseEvery = 200_000

// OnPause sets a function that later runs call every millisecond or so. The function may let others use what the script occupies. It ends
// the script by returning false. It must not touch the state. Nil removes the function.
func (s *State) OnPause(f func() bool) { s.pause = f }

// portion moves the steps up to the next pause from rest to steps.
func (s *State) portion() {
	s.steps = s.rest
	if s.pause != nil {
		s.steps = min(s.rest, pauseEvery)
	}
	s.rest -= s.steps
}

// spent is called when State.steps is below 0. The script goes on if rest has more.
func (s *State) spent() {
	if s.rest += s.steps; s.rest >= 0 {
		if s.portion(); s.pause() {
			return
		}
	}
	s.steps, s.rest = -1, 0
	s.stop(Steps)
}

// stop ends the script.
func (s *State) stop(r Resource) {
	limit := s.limits.Steps
	if r == Bytes {
		limit = s.limits.Bytes
	}
	s.raise(&LimitError{r, limit})
}
