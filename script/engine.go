package script

import (
	"errors"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script/lua"
)

// CommandRunner runs the commands that a script calls by redis.call.
type CommandRunner interface {
	// Call runs one command. The reply and the arguments are valid until the next call.
	Call(argv [][]byte, p resp.Protocol) resp.Value
	// Work returns how many steps the last call took, without those for its arguments and its
	// reply: for example, for data that it read and did not return.
	Work() int
	// Known reports whether there is such a command.
	Known(argv [][]byte) bool
	// Allowed reports whether the script's user may run a command, which must be known.
	Allowed(argv [][]byte) bool
}

// Engine runs scripts, one at a time.
type Engine struct {
	runsFunctions    bool       // it runs functions instead of scripts
	strictAccounting bool       // the accounting rules that luaState was created for
	reportsRedis74   bool       // the version that luaState was created for
	luaState         *lua.State // nil until a run needs it
	limitedRunFunc   lua.Value  // runs a script within the limits of the run
	env              runGlobals
	lastScript       *Script          // the script that ran last,
	lastScriptFunc   lua.Value        // and its function
	codeBytes        int64            // bytes of the compiled script or library that ran last
	functionRegistry functionRegistry // of an engine for functions
	commands         CommandRunner
	proto            resp.Protocol // protocol of the replies that the script sees
	killed           bool

	currentRun   RunRequest
	result       resp.Value
	lastRunSteps int64 // of the last run

	argv        [][]byte
	argsBuf     []byte
	argsCharged bool // the arguments in argsBuf need no further charge
	replyBuf    []byte

	replyLists        [4]lua.StringList // for replies that are short lists: most scripts read no more
	replyListsUsed    int               // in this run
	replyListElements [][]byte          // the elements of the last such reply
}

// RunRequest holds what a script needs to run.
type RunRequest struct {
	Script       *Script
	Library      *Library // set instead of Script to run a function
	FunctionName string
	Keys, Args   [][]byte
	Commands     CommandRunner
	Limits       lua.Limits
	RandomSeed   uint32 // seed of math.random
	// Numbers have the fewest digits instead of 17: in the arguments of commands, and in the reply.
	ShortArguments, ShortReply bool
	// called about every millisecond, between commands; returns false to abort the script; may be
	// nil
	ShouldContinue func() bool
	Log            func(level int, text string) // for redis.log; nil discards the text
}

// ErrKilled means that RunRequest.ShouldContinue aborted a script. An exceeded limit is reported as
// *lua.LimitError.
var ErrKilled = errors.New("script: killed")

// NewEngine returns an engine for scripts, with all libraries that they expect.
func NewEngine() *Engine { return &Engine{} }

// prepare creates a state for the accounting rules and the version in l, unless the engine has one.
func (e *Engine) prepare(l Limits) {
	if e.luaState != nil && e.strictAccounting == l.StrictAccounting && e.reportsRedis74 == l.ReportsRedis74 {
		return
	}
	functions := e.runsFunctions
	*e = Engine{runsFunctions: functions, strictAccounting: l.StrictAccounting, reportsRedis74: l.ReportsRedis74, luaState: lua.NewState()}
	s := e.luaState
	addStandard(s)
	e.addRedis(functions)
	e.env.prepare(s, functions)
	s.Freeze()
	e.limitedRunFunc = s.NewFunction(e.enter)
	if functions {
		e.addRegistry()
		e.limitedRunFunc = s.NewFunction(e.function)
	}
}

// Run runs a script. The reply is what the script returned, or an error that it raised. Run returns
// an error if the script was aborted; the caller must then roll back its changes.
func (e *Engine) Run(r RunRequest) (resp.Value, error) {
	e.prepare(r.Limits)
	e.currentRun = r
	e.commands = r.Commands
	e.proto = resp.RESP2
	e.killed = false
	e.replyListsUsed = 0
	defer e.reset()
	e.luaState.Seed(r.RandomSeed)
	if e.luaState.OnPause(nil); r.ShouldContinue != nil {
		e.luaState.OnPause(e.pause)
	}
	if _, err := e.luaState.Run(e.limitedRunFunc, r.Limits); err != nil {
		return e.handleError(err)
	}
	return e.result, nil
}

// Steps returns how many steps the last run took, however it ended.
func (e *Engine) Steps() int64 { return e.lastRunSteps }

// handleError returns the results of a run that failed.
func (e *Engine) handleError(err error) (resp.Value, error) {
	var raised *lua.Error
	switch {
	case errors.As(err, &raised):
		return uncaught(raised, e.currentRun.name()), nil
	case e.killed:
		return resp.None, ErrKilled
	}
	return resp.None, err
}

func (e *Engine) pause() bool {
	e.killed = !e.currentRun.ShouldContinue()
	return !e.killed
}

// name returns the name of the script or function for error texts.
func (r *RunRequest) name() string {
	if r.Library != nil {
		return r.FunctionName
	}
	return r.Script.Hash
}

const (
	idleBufferMax = 64 << 10 // bytes of each buffer that an idle engine keeps
	// after a run with more bytes of values and code, the state is dropped, because it still refers
	// to some of them
	reusedStateMax = 4 << 20
)

// reset drops everything that belongs to the caller of Run.
func (e *Engine) reset() {
	steps, allocated := e.luaState.Used()
	e.lastRunSteps = steps
	if allocated+e.codeBytes > reusedStateMax {
		*e = Engine{runsFunctions: e.runsFunctions, lastRunSteps: steps}
		return
	}
	e.currentRun = RunRequest{}
	e.commands = nil
	e.result = resp.None
	e.functionRegistry.functions = nil
	clear(e.argv)
	clear(e.replyListElements)
	if cap(e.argsBuf) > idleBufferMax {
		e.argsBuf = nil
	}
	if cap(e.replyBuf) > idleBufferMax {
		e.replyBuf = nil
	}
}

// enter calls the script. It sets KEYS and ARGV first, and converts the reply afterwards, which
// also counts toward the limits.
func (e *Engine) enter(c *lua.Call) {
	e.env.set(e.luaState, e.currentRun.Keys, e.currentRun.Args)
	if e.currentRun.Script != e.lastScript {
		e.lastScript = e.currentRun.Script
		e.lastScriptFunc = e.luaState.Load(e.currentRun.Script.compiled)
		e.codeBytes = e.currentRun.Script.CompileCost.Bytes
	}
	e.result = e.resultToReply(c, c.Invoke(e.lastScriptFunc))
}

// runGlobals has the global variables of one run.
type runGlobals struct {
	keysSlot, argvSlot *lua.Value // the slots of KEYS and ARGV in the table of globals
	keysAndArgvLists   [2]lua.StringList
}

func (g *runGlobals) prepare(s *lua.State, functions bool) {
	globals := s.Globals()
	if !functions {
		globals.SetText("KEYS", lua.False)
		globals.SetText("ARGV", lua.False)
		g.keysSlot, g.argvSlot = globals.Slot(lua.String("KEYS")), globals.Slot(lua.String("ARGV"))
	}
	rejectUnknownNames(s, globals)
}

// rejectUnknownNames makes it an error to read a name that the table does not have.
func rejectUnknownNames(s *lua.State, t *lua.Table) {
	meta := s.NewTable(0, 0)
	s.Register(meta, lua.NamedFunction{Name: "__index", Func: func(c *lua.Call) {
		name, _ := lua.ToText(c.Arg(2))
		c.Errorf("Script attempted to access nonexistent global variable '%s'", name)
	}})
	t.SetMetatable(meta)
}

func (g *runGlobals) set(s *lua.State, keys, args [][]byte) {
	*g.keysSlot, *g.argvSlot = lua.Nil, lua.Nil // a memory count must not find those of the last run, which differs between nodes
	*g.keysSlot = g.keysAndArgvLists[0].Fill(s, keys)
	*g.argvSlot = g.keysAndArgvLists[1].Fill(s, args)
}

// uncaught returns the reply for an error that a script did not catch.
func uncaught(e *lua.Error, name string) resp.Value {
	return resp.Error(oneLine(textOf(e)) + oneLine(" script: "+name+", on "+e.Source+":"+itoa(e.Line)+"."))
}

// oneLine makes a text valid for a status or an error reply. The text ends at a zero byte, as in
// Redis.
func oneLine(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	if !strings.ContainsAny(s, "\r\n") {
		return s
	}
	return strings.NewReplacer("\r", " ", "\n", " ").Replace(s)
}

// textOf returns the text of an error, with its code.
func textOf(e *lua.Error) string {
	if t := e.Value.Table(); t != nil {
		if err, ok := t.GetText("err").Text(); ok {
			return err
		}
	}
	return "ERR " + e.Error()
}
