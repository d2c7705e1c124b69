package script

import (
	"strings"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script/lua"
)

// A function library is code that registers its functions when it runs. It runs again before each
// call of one of them, so anything that a function stores in its library's variables is lost
// afterwards. That is necessary, because a replica restored from a snapshot would not have those
// values.

// Library is a compiled library.
type Library struct {
	Name        string
	CompileCost CompileCost // of compiling it
	compiled    *lua.Chunk
}

// Function is a function as its library has registered it.
type Function struct {
	Name           string
	Description    string
	HasDescription bool
	Flags          Flags
	callback       lua.Value
}

// size returns the bytes that a node keeps for the function. Its name is kept in lower case too.
func (f *Function) size() int {
	const overhead = 200
	return overhead + 2*len(f.Name) + len(f.Description)
}

// functionsMax is how many functions one library may have.
const functionsMax = 10_000

// CompileLibrary compiles the code of a library, whose first line is "#!lua name=mylib".
func CompileLibrary(code string, limits Limits) (*Library, error) {
	cost := firstLineCost(code)
	if !cost.Within(limits) {
		return nil, ErrTooLarge
	}
	if !strings.HasPrefix(code, "#!") {
		return nil, CompileError("ERR Missing library metadata")
	}
	end := strings.IndexByte(code, '\n')
	if end < 0 {
		return nil, CompileError("ERR Invalid library metadata")
	}
	words, ok := wordsOf(code[:end])
	if !ok {
		return nil, CompileError("ERR Invalid library metadata")
	}
	engine := words[0][len("#!"):]
	l, named := &Library{}, false
	for _, w := range words[1:] {
		name, ok := strings.CutPrefix(w, "name=")
		switch {
		case !ok:
			return nil, CompileError("ERR Invalid metadata value given: " + w)
		case named:
			return nil, CompileError("ERR Invalid metadata value, name argument was given multiple times")
		}
		l.Name, named = name, true
	}
	switch {
	case !named:
		return nil, CompileError("ERR Library name was not given")
	case !isName(l.Name):
		return nil,
			CompileError("ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	case !strings.EqualFold(engine, "lua"):
		return nil, CompileError("ERR Engine '" + engine + "' not found")
	}
	chunk, err := cost.compile("@user_function", code[end:], limits, nil)
	if err == ErrTooLarge {
		return nil, err
	}
	if err != nil {
		return nil, CompileError("ERR Error compiling function: " + oneLine(err.Error()))
	}
	l.compiled, l.CompileCost = chunk, cost
	return l, nil
}

func isName(s string) bool {
	for i := range len(s) {
		if c := s[i]; c != '_' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			return false
		}
	}
	return s != ""
}

// functionRegistry collects the functions that a library registers while it runs.
type functionRegistry struct {
	globals        *lua.Table
	functions      []Function
	libraryLoading bool
}

func (r *functionRegistry) find(name string) *Function {
	for i := range r.functions {
		if r.functions[i].Name == name {
			return &r.functions[i]
		}
	}
	return nil
}

// NewFunctionEngine returns an engine for functions. Functions get their keys and arguments as
// parameters.
func NewFunctionEngine() *Engine { return &Engine{runsFunctions: true} }

// Functions runs a library's code. It returns the functions that the code registers, and the bytes
// that they take.
func (e *Engine) Functions(l *Library, limits lua.Limits) (list []Function, bytes int64, err error) {
	e.prepare(limits)
	e.proto, e.killed = resp.RESP2, false
	defer e.reset()
	e.luaState.OnPause(nil)
	_, err = e.luaState.Run(e.luaState.NewFunction(func(c *lua.Call) { e.register(c, l) }), limits)
	if raised, ok := err.(*lua.Error); ok {
		return nil, 0, CompileError("ERR Error registering functions: " + oneLine(textOf(raised)))
	}
	if err != nil {
		return nil, 0, err
	}
	if list = e.functionRegistry.functions; len(list) == 0 {
		return nil, 0, CompileError("ERR No functions registered")
	}
	for i := range list {
		list[i].callback = lua.Nil // it would keep the values of this run alive
		bytes += int64(list[i].size())
	}
	return list, bytes, nil
}

// addRegistry makes the globals that a library sees while it registers its functions: only a table
// redis, with a few functions.
func (e *Engine) addRegistry() {
	s, redis := e.luaState, e.luaState.NewTable(0, 0)
	full := s.Globals().GetText("redis").Table()
	s.Register(redis, lua.NamedFunction{Name: "register_function", Func: e.registerFunction})
	for _, name := range []string{"log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REDIS_VERSION_NUM", "REDIS_VERSION"} {
		redis.SetText(name, full.GetText(name))
	}
	e.functionRegistry.globals = s.NewTable(0, 0)
	e.publish(e.functionRegistry.globals, redis)
	for _, t := range []*lua.Table{redis, e.functionRegistry.globals} {
		rejectUnknownNames(s, t)
		s.FreezeAll(t)
	}
}

// register runs the library's code.
func (e *Engine) register(c *lua.Call, l *Library) {
	r, all := &e.functionRegistry, e.luaState.Globals()
	r.functions = nil
	r.libraryLoading = true
	e.codeBytes = l.CompileCost.Bytes
	e.luaState.SetGlobals(r.globals)
	defer func() {
		e.luaState.SetGlobals(all)
		r.libraryLoading = false
	}()
	c.Invoke(e.luaState.Load(l.compiled))
}

// function runs the library's code, and then the function that was called.
func (e *Engine) function(c *lua.Call) {
	e.register(c, e.currentRun.Library)
	f := e.functionRegistry.find(e.currentRun.FunctionName)
	if f == nil {
		raise(c, "ERR Function not found")
	}
	results := c.Invoke(f.callback, e.env.keysAndArgvLists[0].Fill(e.luaState, e.currentRun.Keys),
		e.env.keysAndArgvLists[1].Fill(e.luaState, e.currentRun.Args))
	e.result = e.resultToReply(c, results)
}

// registerFunction is redis.register_function. Its arguments are a name and a callback, or a table
// of named arguments.
func (e *Engine) registerFunction(c *lua.Call) {
	if !e.functionRegistry.libraryLoading {
		raise(c, "ERR redis.register_function can only be called on FUNCTION LOAD command")
	}
	var f Function
	switch c.Len() {
	case 1:
		f = functionOf(c)
	case 2:
		name, ok := c.ToText(c.Arg(1))
		if !ok {
			raise(c, "ERR first argument to redis.register_function must be a string")
		}
		if c.Arg(2).Kind() != lua.KindFunction {
			raise(c, "ERR second argument to redis.register_function must be a function")
		}
		f.Name, f.callback = name, c.Arg(2)
	default:
		raise(c, "ERR wrong number of arguments to redis.register_function")
	}
	c.ChargeStrict(len(f.Name) + len(f.Name)/bytesOfCommandsStep*len(e.functionRegistry.functions))
	switch {
	case !isName(f.Name):
		raise(c, "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	case e.functionRegistry.find(f.Name) != nil:
		raise(c, "ERR Function already exists in the library")
	case len(e.functionRegistry.functions) == functionsMax:
		raise(c, "ERR too many functions in the library")
	}
	c.Charge(len(e.functionRegistry.functions))
	c.Retain(f.callback, f.size())
	e.functionRegistry.functions = append(e.functionRegistry.functions, f)
}

// functionOf reads a table of named arguments.
func functionOf(c *lua.Call) (f Function) {
	t := c.Arg(1).Table()
	if t == nil {
		raise(c, "ERR calling redis.register_function with a single argument is only applicable to Lua table (representing named "+
			"arguments).")
	}
	for key, v, _ := t.Next(lua.Nil); !key.IsNil(); key, v, _ = t.Next(key) {
		name, ok := key.Text()
		if !ok {
			raise(c, "ERR named argument key given to redis.register_function is not a string")
		}
		switch name {
		case "function_name":
			if f.Name, ok = v.Text(); !ok {
				raise(c, "ERR function_name argument given to redis.register_function must be a string")
			}
		case "description":
			if f.Description, ok = v.Text(); !ok {
				raise(c, "ERR description argument given to redis.register_function must be a string")
			}
			f.HasDescription = true
		case "callback":
			if v.Kind() != lua.KindFunction {
				raise(c, "ERR callback argument given to redis.register_function must be a function")
			}
			f.callback = v
		case "flags":
			f.Flags = flagsOf(c, v)
		default:
			raise(c, "ERR unknown argument given to redis.register_function")
		}
	}
	switch {
	case f.Name == "":
		raise(c, "ERR redis.register_function must get a function name argument")
	case f.callback.IsNil():
		raise(c, "ERR redis.register_function must get a callback argument")
	}
	return f
}

func flagsOf(c *lua.Call, v lua.Value) (flags Flags) {
	t := v.Table()
	if t == nil {
		raise(c, "ERR flags argument to redis.register_function must be a table representing function flags")
	}
	for i := 1; !t.GetInt(i).IsNil(); i++ {
		c.ChargeStrict(stepsPerElement)
		name, _ := t.GetInt(i).Text()
		if flagOf(name) == 0 {
			raise(c, "ERR unknown flag given")
		}
		flags |= flagOf(name)
	}
	return flags
}

// Names returns the names of the flags in Redis' order.
func (f Flags) Names() (names []string) {
	for _, n := range flagNames {
		if f&n.flag != 0 {
			names = append(names, n.name)
		}
	}
	return names
}
