package lua

// State is an isolated environment for scripts: it holds their global variables, and counts what
// the current run uses. One goroutine at a time may use it. It can run any number of scripts, one
// after the other.
type State struct {
	globals         *Table
	stringMetatable *Table // the metatable of strings
	resetFuncs      []func()

	kindNames [KindThread + 1]Value // what type returns for each kind

	limits               Limits
	stepsUntilPause      int64                                  // steps left before the next pause
	stepsAfterPause      int64                                  // steps left after it
	onPause              func() bool                            // see OnPause
	bytesUntilRecount    int64                                  // bytes that may be allocated before the next memory count
	bytesAllocatedBefore int64                                  // bytes allocated before bytesUntilRecount was last set
	initialAllocBudget   int64                                  // value of bytesUntilRecount at that time
	lastRunUsage         struct{ stepsUntilPause, bytes int64 } // by the last run
	lastObjectID         uint32                                 // number of the last object that was created

	retainedValues []Value // see Retain
	retainedBytes  int64
	sweepDisabled  bool // values are in transit in registers that do not count as live

	rootCall           *Call // of the main thread
	runningCall        *Call // the running call; scripts' functions set it before they may fail or allocate
	chargedStackHeight int   // height up to which calls need not call growGoStack
	stackSegmentsUsed  int   // additional segments of the main stack that this run has used
	nativeCallDepth    int   // nested calls that went through library functions
	memoryCountEpoch   uint8 // together with memoryCountMark, the number of the last memory count
	memoryCountMark    uint16

	mainThread     *coroutine
	runningThread  *coroutine                  // the running one
	liveCoroutines []*coroutine                // coroutines that have begun and not ended
	patternCache   map[string]*compiledPattern // compiled ones; see State.pattern
	randomSeed     uint32                      // of math.random

	raisedErr       error // the value of the current panic, if it is the engine's
	stoppingThreads bool
}

// NewState returns a state without any function.
func NewState() *State {
	s := &State{}
	s.rootCall = newThreadRoot(s, firstSegmentSize)
	s.runningCall = s.rootCall
	s.mainThread = &coroutine{}
	s.disableLimits()
	s.lastObjectID = 0
	s.globals = s.NewTable(0, 0)
	for k := range s.kindNames {
		s.kindNames[k] = String(Kind(k).String())
	}
	return s
}

// Globals returns the table of global variables.
func (s *State) Globals() *Table { return s.globals }

// SetTextMetatable sets the metatable that all strings share, through which s:len() finds
// string.len.
func (s *State) SetTextMetatable(t *Table) { s.stringMetatable = t }

// SetGlobals replaces the table of global variables. Existing functions see the new one too.
func (s *State) SetGlobals(t *Table) { s.globals = t }

// Freeze makes the globals read-only, with all tables and metatables that can be reached from them.
// Call it after all libraries were added.
func (s *State) Freeze() { s.FreezeAll(s.globals) }

// FreezeAll is Freeze of another table.
func (s *State) FreezeAll(t *Table) {
	var freeze func(t *Table)
	freeze = func(t *Table) {
		if t == nil || t.readOnly {
			return
		}
		t.readOnly = true
		freeze(t.metatable)
		for key, v, _ := t.Next(Nil); !key.IsNil(); key, v, _ = t.Next(key) {
			freeze(v.Table())
		}
	}
	freeze(t)
	freeze(s.stringMetatable)
	s.disableLimits()
}

// NewString makes a string for a script, and charges for it.
func (s *State) NewString(text string) Value {
	s.Charge(stepsNewString + len(text)/bytesPerStep)
	s.Grow(bytesString + len(text))
	return newString(text)
}

// NewBytes makes a string from b and charges for it. Nobody may change b afterwards.
func (s *State) NewBytes(b []byte) Value { return s.NewString(textOf(b)) }

// NewCopy charges for a string, and then makes it from a copy of b.
func (s *State) NewCopy(b []byte) Value {
	s.Charge(stepsNewString + len(b)/bytesPerStep)
	s.Grow(bytesString + len(b))
	return newString(string(b))
}

// NewTable creates a table with capacity for a number of elements and of other keys, and charges
// for it. The capacity affects the order of pairs, so libraries request the same as those of Redis
// do, which is usually none.
func (s *State) NewTable(elements, keys int) *Table {
	s.Charge(stepsNewTable)
	s.Grow(bytesTable)
	s.lastObjectID++
	t := &Table{objectHeader: objectHeader{kind: KindTable}, objectID: s.lastObjectID, chargedState: s}
	if elements > 0 || keys > 0 {
		t.resize(elements, keys)
	}
	return t
}

// NamedFunction is a library function with its name.
type NamedFunction struct {
	Name string
	Func Function
}

// Register puts functions into a table. Their order affects the order of pairs.
func (s *State) Register(into *Table, entries ...NamedFunction) {
	for _, e := range entries {
		into.SetText(e.Name, s.NewFunction(e.Func))
	}
}
