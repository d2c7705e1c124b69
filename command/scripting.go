package command

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

// Limits of what a node keeps in memory for scripts, in addition to the state.
const (
	compiledBytesMax = 128 << 20 // of the compiled scripts, as script.Cost counts
	enginesIdleMax   = 4
)

// Scripting has what a node needs to run scripts: engines, and compiled scripts. It is a cache, and no result depends on it. Any goroutine
// may call its methods.
type Scripting struct {
	Table *Table                       // the commands that scripts may call
	Log   func(level int, text string) // for redis.log, from 0 for debug to 3 for warnings; nil discards the text
	Seen  Witness                      // is told what scripts call; may be nil

	mu       sync.Mutex
	compiled map[string]*script.Script // by hash
	bytes    int64
	idle     [2][]*nested          // by engineKind
	shelf    atomic.Pointer[shelf] // the libraries that were asked for last
	anyQuiet atomic.Bool           // a compiled script or function has declared that it writes nothing
	readers  map[*nested]bool      // running scripts that only read, or run on a fork
	anyRuns  atomic.Bool           // readers is not empty
	judges   judges
}

// nested is an engine with the commands that its script calls.
type nested struct {
	Nested
	engine *script.Engine
	kind   engineKind
	killed atomic.Bool
	timed  *TimedScript // nil unless the script only reads, and its node measures its time
	late   error        // that timed.Overdue has returned
	said   scriptLog
	note   func(level int, text string) // said.add as a value, made once for all runs

	// For FUNCTION STATS, if the function only reads:
	function string
	argv     [][]byte
	millis   atomic.Int64
}

// engineKind says whether an engine runs scripts or functions.
type engineKind int

const (
	ofScripts engineKind = iota
	ofFunctions
)

func (e *nested) budget() *keyspace.Budget {
	if e.Tx != nil {
		return e.Tx.Budget()
	}
	return e.View.Budget()
}

// passed reports whether compaction has removed the state that the script reads.
func (e *nested) passed() bool { return e.rests && e.View.Passed() }

// pause is called every millisecond of a script that only reads or runs on a fork, and reports whether the script may go on.
func (e *nested) pause() bool {
	e.millis.Add(1)
	if e.rests {
		e.View.Rest()
	}
	if e.fork != nil {
		e.fork.Check()
	}
	if e.timed != nil {
		e.late = e.timed.Overdue()
	}
	return !e.passed() && !e.killed.Load() && e.late == nil
}

// NewScripting returns a Scripting for the commands of a table.
func NewScripting(t *Table) *Scripting {
	return &Scripting{Table: t, compiled: map[string]*script.Script{}, readers: map[*nested]bool{}}
}

// script returns the compiled script of a text. The limits refuse the same texts whether this node has compiled them before or not.
func (s *Scripting) script(hash []byte, text string, limits keyspace.ScriptLimits) (*script.Script, error) {
	s.mu.Lock()
	c := s.compiled[string(hash)]
	s.mu.Unlock()
	if c != nil {
		if !c.Cost.Within(script.Limits(limits)) {
			return nil, script.ErrTooLarge
		}
		return c, nil
	}
	c, err := script.Compile(string(hash), text, script.Limits(limits))
	if err != nil {
		return nil, err
	}
	if c.Flags&script.NoWrites != 0 {
		s.anyQuiet.Store(true)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes += c.Cost.Bytes; s.bytes > compiledBytesMax { // clear all: scripts in use are soon compiled again
		clear(s.compiled)
		s.bytes = c.Cost.Bytes
	}
	s.compiled[string(hash)] = c
	return c, nil
}

// stepsOfFaultyByte is what each byte of a text counts for that does not compile.
const stepsOfFaultyByte = 100

// compileFree is how many steps of compiling a stored script do not count for a request. Larger scripts soon push each other out of the cache.
const compileFree = 2_000_000

// compile is script for a command, whose error is the reply. The request's budget pays for new and for large texts, whether this node has
// them in its cache or not.
func (s *Scripting) compile(hash []byte, text string, stored bool, limits keyspace.ScriptLimits, b *keyspace.Budget) (*script.Script, error) {
	if !limits.Strict {
		b = nil
	}
	c, err := s.script(hash, text, limits)
	if err != nil {
		b.Add(int64(len(text)) * stepsOfFaultyByte)
		return nil, scriptFault(err)
	}
	if !stored || c.Cost.Steps > compileFree {
		b.Add(c.Cost.Steps)
	}
	return c, nil
}

func (s *Scripting) take(kind engineKind) *nested {
	make := script.NewEngine
	if kind == ofFunctions {
		make = script.NewFunctionEngine
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if idle := s.idle[kind]; len(idle) > 0 {
		e := idle[len(idle)-1]
		s.idle[kind] = idle[:len(idle)-1]
		return e
	}
	e := &nested{engine: make(), kind: kind, Nested: Nested{Table: s.Table, read: ReadCall{inScript: true}}}
	e.note = e.said.add
	return e
}

func (s *Scripting) give(e *nested) {
	e.forget()
	e.said, e.function, e.argv, e.timed, e.late = scriptLog{}, "", nil, nil, nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.idle[e.kind]) < enginesIdleMax {
		s.idle[e.kind] = append(s.idle[e.kind], e)
	}
}

// run runs a script. prepare sets what its commands work on. Only the node that replies writes what the script logs. A panic of a command
// passes through, and the engine is not used again.
func (s *Scripting) run(r script.Run, by *Caller, limits keyspace.ScriptLimits, heard bool, prepare func(e *nested)) (resp.Value, error) {
	kind := ofScripts
	if r.Library != nil {
		kind = ofFunctions
	}
	e := s.take(kind)
	prepare(e)
	e.function = r.Function
	r.Commands, r.Limits = by.commands(&e.Nested), script.Limits(limits)
	tried := e.fitToRequest(&r)
	var budget *keyspace.Budget
	if e.strict = limits.Strict; e.strict {
		e.read.reply.Most, budget = r.Limits.Bytes, e.budget()
	}
	if heard {
		e.witness = s.Seen
		if s.Log != nil {
			r.Log = e.note
		}
	}
	before := budget.Add(limits.Steps) // they stay spent if a command ends the script by a panic
	v, err := s.start(e, &r)
	budget.Settle(before, e.engine.Steps())
	if tried && e.failsTrial(err) {
		s.give(e)
		return resp.None, keyspace.ErrTooSlow
	}
	if e.passed() {
		s.give(e)
		return resp.None, mvcc.ErrCompacted
	}
	if e.View == nil || e.View.Need() == 0 { // otherwise the script runs again
		e.said.tell(s.Log)
	}
	e.answered(v)
	late := e.late
	s.give(e)
	if late != nil {
		return resp.None, late
	}
	if err != nil {
		var limit *script.LimitError
		if budget != nil && errors.As(err, &limit) && limit.Resource != script.Steps {
			budget.Made(limit.Limit)
		}
		return resp.None, endedScript(err)
	}
	if budget != nil && v.IsError() {
		budget.Made(copiesOfError * int64(len(v.Text())))
	}
	return v, nil
}

// copiesOfError is how often the text of an error is copied after the script that did not catch it has ended.
const copiesOfError = 3

// start runs the script. Kill can find it if it only reads, or runs on a fork.
func (s *Scripting) start(e *nested, r *script.Run) (resp.Value, error) {
	if e.Tx == nil || e.fork != nil {
		s.reads(e, true)
		defer s.reads(e, false)
		r.Pause = e.pause
	}
	return e.engine.Run(*r)
}

func (s *Scripting) reads(e *nested, begins bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if begins {
		e.killed.Store(false)
		e.millis.Store(0)
		s.readers[e] = true
	} else {
		delete(s.readers, e)
	}
	s.anyRuns.Store(len(s.readers) > 0)
}

// Runs reports whether any script runs that SCRIPT KILL or FUNCTION KILL can end.
func (s *Scripting) Runs() bool { return s.anyRuns.Load() }

// Busy returns the reply of Redis to other clients if such a script has worked for about that many milliseconds, and None otherwise.
func (s *Scripting) Busy(millis int64) resp.Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	var long [2]bool // by engineKind
	for e := range s.readers {
		long[e.kind] = long[e.kind] || e.millis.Load() >= millis
	}
	switch {
	case long[ofScripts]:
		return ErrorReply(errBusyScript)
	case long[ofFunctions]:
		return ErrorReply(errBusyFunction)
	}
	return resp.None
}

// kill ends running scripts, or functions, that only read or run on a fork. The others end only by their limits, as that happens on all nodes alike.
func (s *Scripting) kill(kind engineKind) (killed, others int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.readers { // they have no order, and need none
		if e.kind != kind {
			others++
			continue
		}
		e.killed.Store(true)
		killed++
	}
	return killed, others
}

// running returns, of the running functions that only read, the one that began first: its name, its call and its milliseconds. The name is
// empty if none runs.
func (s *Scripting) running() (name string, argv [][]byte, millis int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.readers {
		if n := e.millis.Load(); e.kind == ofFunctions && (name == "" || n > millis) {
			name, argv, millis = e.function, e.argv, n
		}
	}
	return name, argv, millis
}
