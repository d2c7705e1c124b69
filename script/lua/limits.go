package lua

import "fmt"

// A script is limited in steps, in memory and in call depth. All three are counted from what the
// script does, never measured. So a script is aborted at the same point on every machine.

// Steps for the engine's operations. One step is about 5 ns of work.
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
	nodesPerStep = 8 // a call or a loop iteration costs one extra step per this many nodes of the syntax tree
)

// Accounted sizes of objects, in bytes.
const (
	bytesString  = 40 // plus its length
	bytesTable   = 64
	bytesSlot    = 16
	bytesNode    = 40
	bytesClosure = 64
	bytesUpvalue = 8
	bytesCell    = 24       // under the strict rules
	bytesThread  = 24 << 10 // including its goroutine
	bytesHeight  = 150      // of a goroutine's stack, for one nested Go call
)

// Limits are what one run may use.
type Limits struct {
	StepsMax int64 // about 5 ns each
	BytesMax int64 // of all values in use at the same time

	// StrictAccounting counts all work and memory: see strict.go. Omit it only to replay a run that
	// was made without it.
	StrictAccounting bool

	// ReportsRedis74 makes scripts see Redis version 7.4 instead of 7.0. The interpreter does not
	// use it.
	ReportsRedis74 bool
}

// DefaultLimits are about a second and 128 MB.
var DefaultLimits = Limits{StepsMax: 200_000_000, BytesMax: 128 << 20, StrictAccounting: true}

// LimitedResource is what a script can run out of.
type LimitedResource uint8

const (
	Steps LimitedResource = iota + 1
	Bytes
)

// LimitError aborts a run that exceeded a limit. No pcall catches it.
type LimitError struct {
	Resource LimitedResource
	Limit    int64
}

func (e *LimitError) Error() string {
	if e.Resource == Steps {
		return fmt.Sprintf("the script took more than %d steps", e.Limit)
	}
	return fmt.Sprintf("the script holds more than %d bytes of memory", e.Limit)
}

// Charge counts steps, and aborts the script when none are left. Library functions charge for their
// loops, about one step per 5 ns of work.
func (s *State) Charge(steps int) {
	s.stepsUntilPause -= int64(steps)
	if s.stepsUntilPause < 0 {
		s.stepsExhausted()
	}
}

// Grow counts bytes, and aborts the script if its values take too much memory. Call it before you
// allocate anything whose size a script can choose. NewString, NewTable and Table.Set call it
// themselves.
func (s *State) Grow(bytes int) {
	s.bytesUntilRecount -= int64(bytes)
	if s.bytesUntilRecount < 0 {
		s.countMemory(int64(bytes))
	}
}

// pauseEvery is the number of steps between two calls of the OnPause function, about a
// millisecond's worth.
const pauseEvery = 200_000

// OnPause sets a function that later runs call about every millisecond. The function may
// temporarily release what the script occupies, and aborts the script by returning false. It must
// not touch the state. Nil removes the function.
func (s *State) OnPause(f func() bool) { s.onPause = f }

// refillSteps moves the steps up to the next pause from stepsAfterPause to stepsUntilPause.
func (s *State) refillSteps() {
	s.stepsUntilPause = s.stepsAfterPause
	if s.onPause != nil {
		s.stepsUntilPause = min(s.stepsAfterPause, pauseEvery)
	}
	s.stepsAfterPause -= s.stepsUntilPause
}

// stepsExhausted is called when State.stepsUntilPause is negative. The script continues if
// stepsAfterPause has more.
func (s *State) stepsExhausted() {
	s.stepsAfterPause += s.stepsUntilPause
	if s.stepsAfterPause >= 0 {
		if s.refillSteps(); s.onPause() {
			return
		}
	}
	s.stepsUntilPause, s.stepsAfterPause = -1, 0
	s.abort(Steps)
}

// abort aborts the script with a LimitError.
func (s *State) abort(r LimitedResource) {
	limit := s.limits.StepsMax
	if r == Bytes {
		limit = s.limits.BytesMax
	}
	s.raise(&LimitError{r, limit})
}
