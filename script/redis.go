package script

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script/lua"
)

// redisVersion returns the version of Redis that scripts see. A script may store it, so it follows
// the semantics version, and never a node's directives.
func (e *Engine) redisVersion() (text string, number int) {
	if e.reportsRedis74 {
		return "7.4.0", 7<<16 | 4<<8
	}
	return "7.0.15", 7<<16 | 15
}

// Additional values for scripts that were written for Valkey. The version is Valkey's first, so
// that they expect nothing newer.
const (
	serverName    = "redoubt"
	valkeyVersion = "7.2.4"
	valkeyNumber  = 7<<16 | 2<<8 | 4
)

// The cost of a command in steps, and how many bytes of its arguments and reply cost one step.
const (
	stepsCommand        = 200
	bytesOfCommandsStep = 16
	workOfErrorReply    = 160 // extra for an error reply, under the strict rules
)

// Flags of redis.set_repl, which have no effect: every replica runs every script.
const replicateAll = 3

// addRedis adds the table redis.
func (e *Engine) addRedis(functions bool) {
	s := e.luaState
	lib := s.NewTable(0, 0)
	s.Register(lib,
		lua.NamedFunction{Name: "call", Func: func(c *lua.Call) { e.call(c, true) }},
		lua.NamedFunction{Name: "pcall", Func: func(c *lua.Call) { e.call(c, false) }},
		lua.NamedFunction{Name: "log", Func: e.writeLog},
		lua.NamedFunction{Name: "setresp", Func: e.setProtocol},
		lua.NamedFunction{Name: "sha1hex", Func: sha1Hex},
		lua.NamedFunction{Name: "error_reply", Func: errorReply},
		lua.NamedFunction{Name: "status_reply", Func: statusReply},
		lua.NamedFunction{Name: "set_repl", Func: setReplication},
		lua.NamedFunction{Name: "acl_check_cmd", Func: e.checkCommand},
	)
	if !functions {
		s.Register(lib,
			lua.NamedFunction{Name: "replicate_commands", Func: func(c *lua.Call) { c.Return(lua.True) }},
			lua.NamedFunction{Name: "breakpoint", Func: func(c *lua.Call) { c.Return(lua.False) }},
			lua.NamedFunction{Name: "debug", Func: func(*lua.Call) {}},
		)
	}
	version, versionNumber := e.redisVersion()
	for _, n := range []struct {
		name  string
		value int
	}{
		{"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", replicateAll},
		{"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3}, {"REDIS_VERSION_NUM", versionNumber},
	} {
		lib.SetText(n.name, lua.Int(n.value))
	}
	lib.SetText("REDIS_VERSION", lua.String(version))
	e.publish(s.Globals(), lib)
	e.addProtectedCall()
}

// publish adds the table redis to globals. Valkey's name for it exists only under the strict rules,
// because replayed older runs must not see it.
func (e *Engine) publish(globals, lib *lua.Table) {
	globals.SetText("redis", lib.Value())
	if e.strictAccounting {
		lib.SetText("SERVER_NAME", lua.String(serverName))
		lib.SetText("VALKEY_VERSION", lua.String(valkeyVersion))
		lib.SetText("VALKEY_VERSION_NUM", lua.Int(valkeyNumber))
		globals.SetText("server", lib.Value())
	}
}

// raise aborts a library function with an error. The error has no position, like those of Redis.
func raise(c *lua.Call, text string) { c.Throw(field(c, "err", c.NewString(text))) }

// addProtectedCall changes pcall: for an error that is a reply, it returns the text.
func (e *Engine) addProtectedCall() {
	globals := e.luaState.Globals()
	pcall := globals.GetText("pcall")
	globals.SetText("pcall", e.luaState.NewFunction(func(c *lua.Call) {
		results := c.Invoke(pcall, c.Args()...)
		if len(results) == 2 && !results[0].Truth() {
			if t := results[1].Table(); t != nil {
				if err := t.GetText("err"); !err.IsNil() {
					c.Return(lua.False, err)
					return
				}
			}
		}
		c.Return(results...)
	}, pcall))
}

// An integer reply whose magnitude is below shortInteger is too short to cost a step, so it need
// not be encoded.
const shortInteger = 100_000_000_000

// call is redis.call, or redis.pcall if raises is false, which returns errors instead of raising
// them.
func (e *Engine) call(c *lua.Call, raises bool) {
	fail := func(text string) {
		if raises {
			raise(c, text)
		}
		c.Return(field(c, "err", c.NewString(text)))
	}
	if c.Len() == 0 {
		fail("ERR Please specify at least one argument for this redis lib call")
		return
	}
	size, ok := e.arguments(c)
	if !ok {
		fail("ERR Lua redis lib command arguments must be strings or integers")
		return
	}
	c.Charge(stepsCommand + size/bytesOfCommandsStep)
	reply := e.commands.Call(e.argv, e.proto)
	work := e.commands.Work()
	if n, ok := reply.Integer(); ok && -shortInteger < n && n < shortInteger {
		c.Charge(work)
		c.Return(lua.Number(float64(n)))
		return
	}
	if e.strictAccounting && reply.Longer(idleBufferMax) {
		e.allocReplyBuffer(c, reply)
	}
	// copied before anything is charged, since that may pause the script and invalidate the reply
	e.replyBuf = reply.Append(e.replyBuf[:0], e.proto)
	if reply.IsError() && e.strictAccounting { // it may repeat a long argument, and is copied for the statistics
		work += workOfErrorReply + len(e.replyBuf)/bytesPerStep
	}
	if reply.IsError() && raises {
		c.Charge(work)
		raise(c, string(e.replyBuf[1:len(e.replyBuf)-2]))
	}
	c.Charge(work + len(e.replyBuf)/bytesOfCommandsStep)
	c.PinAll()
	c.Return(e.fromReply(c))
	switch n := len(e.replyBuf); {
	case n > idleBufferMax:
		c.ChargeStrict(n / bytesPerStep) // it was copied to new memory several times
		e.replyBuf = nil
	case n > shortReplyMax:
		c.ChargeStrict(n / bytesPerStep / 2) // only its strings took new memory
	}
}

// allocReplyBuffer allocates the buffer for a long reply. It aborts the script if the reply exceeds
// its whole memory limit. It charges nothing, because the script must not pause here.
func (e *Engine) allocReplyBuffer(c *lua.Call, reply resp.Value) {
	if reply.Longer(e.currentRun.Limits.BytesMax) {
		c.AbortOutOfMemory()
	}
	size := int64(idleBufferMax)
	for reply.Longer(size) {
		size += size / 4
	}
	e.replyBuf = make([]byte, 0, size)
}

// shortArgumentsMax is how many bytes the arguments of a command may have before their copy is
// charged.
const shortArgumentsMax = 1 << 10

// allocArgumentBuffer charges for a copy of all arguments and for the command that reads them, and
// then allocates the buffer. It does so once per call.
func (e *Engine) allocArgumentBuffer(c *lua.Call) {
	if e.argsCharged {
		return
	}
	e.argsCharged = true
	size, digits := 0, 0
	for _, v := range c.Args() {
		if s, is := v.Text(); is {
			size += len(s)
		} else {
			f, _ := v.Number()
			size, digits = size+numberLenMax, digits+lua.FormatSteps(f)
		}
	}
	c.Charge(digits)
	c.Grow(size)
	c.Charge(size / bytesPerStep)
	if size > cap(e.argsBuf) {
		clear(e.argv[len(e.argv):cap(e.argv)]) // they would keep earlier buffers alive
		e.argsBuf = slices.Grow(e.argsBuf, size-len(e.argsBuf))
	}
}

// arguments converts the arguments of the call into those of a command.
func (e *Engine) arguments(c *lua.Call) (size int, ok bool) {
	e.argv, e.argsBuf = e.argv[:0], e.argsBuf[:0]
	e.argsCharged = !e.strictAccounting
	if c.Len() > shortArgumentsMax/numberLenMax {
		e.allocArgumentBuffer(c)
	}
	for _, v := range c.Args() {
		from := len(e.argsBuf)
		if f, is := v.Number(); is {
			e.argsBuf = e.appendArgument(e.argsBuf, f)
		} else if s, is := v.Text(); is {
			if from+len(s) > shortArgumentsMax {
				e.allocArgumentBuffer(c)
			}
			e.argsBuf = append(e.argsBuf, s...)
		} else {
			return 0, false
		}
		// this part stays valid if append moves e.argsBuf, since the old array is kept
		e.argv = append(e.argv, e.argsBuf[from:len(e.argsBuf):len(e.argsBuf)])
	}
	return len(e.argsBuf), true
}

// logBytesMax is how many bytes of a text are written to the log, as in Redis.
const logBytesMax = 1024

func (e *Engine) writeLog(c *lua.Call) {
	if c.Len() < 2 {
		raise(c, "ERR redis.log() requires two arguments or more.")
	}
	level, ok := c.ToNumber(c.Arg(1))
	if !ok {
		raise(c, "ERR First argument must be a number (log level).")
	}
	if !(level > -1 && level < 4) { // also rejects NaN
		raise(c, "ERR Invalid debug level.")
	}
	c.ChargeStrict(workOfLine + c.Len()*workOfWord) // also on the nodes that do not log
	if e.currentRun.Log == nil {
		return
	}
	var text []byte
	for i, v := range c.Args()[1:] {
		if s, ok := lua.ToText(v); ok {
			if i > 0 {
				text = append(text, ' ')
			}
			text = append(text, s[:min(len(s), logBytesMax)]...)
		}
		if len(text) >= logBytesMax {
			text = text[:logBytesMax]
			break
		}
	}
	e.currentRun.Log(int(level), string(text))
}

func (e *Engine) setProtocol(c *lua.Call) {
	if c.Len() != 1 {
		raise(c, "ERR redis.setresp() requires one argument.")
	}
	switch f, _ := c.ToNumber(c.Arg(1)); f {
	case 2:
		e.proto = resp.RESP2
	case 3:
		e.proto = resp.RESP3
	default:
		raise(c, "ERR RESP version must be 2 or 3.")
	}
}

func sha1Hex(c *lua.Call) {
	if c.Len() != 1 {
		raise(c, "ERR wrong number of arguments")
	}
	s, _ := c.ToText(c.Arg(1))
	c.Charge(len(s) / 4)
	c.ChargeStrict(workOfHash + len(s)/bytesPerStep)
	c.Return(c.NewString(Hash([]byte(s))))
}

// Hash returns the SHA1 of a text in hexadecimal, which identifies a script.
func Hash(text []byte) string { return string(AppendHash(nil, text)) }

// HashSize is the length of a Hash.
const HashSize = 2 * sha1.Size

// AppendHash appends the Hash of a text.
func AppendHash(dst, text []byte) []byte {
	sum := sha1.Sum(text)
	return hex.AppendEncode(dst, sum[:])
}

func errorReply(c *lua.Call) {
	text, ok := c.Arg(1).Text()
	if c.Len() != 1 || !ok {
		c.Return(field(c, "err", c.NewString("ERR wrong number or type of arguments")))
		return
	}
	c.ChargeStrict(len(text) / bytesPerStep)
	c.Return(field(c, "err", c.NewString(withCode(text))))
}

// withCode prefixes ERR to an error text that has no space, and therefore no code. A leading dash
// is removed.
func withCode(text string) string {
	if text != "" && text[0] == '-' {
		text = text[1:]
	}
	for i := range len(text) {
		if text[i] == ' ' {
			return text
		}
	}
	return "ERR " + text
}

func statusReply(c *lua.Call) {
	if _, ok := c.Arg(1).Text(); c.Len() != 1 || !ok {
		c.Return(field(c, "err", c.NewString("ERR wrong number or type of arguments")))
		return
	}
	c.Return(field(c, "ok", c.Arg(1)))
}

func setReplication(c *lua.Call) {
	if c.Len() != 1 {
		raise(c, "ERR redis.set_repl() requires two arguments.")
	}
	if f, ok := c.ToNumber(c.Arg(1)); !ok || lua.ToInt(f)&^replicateAll != 0 {
		raise(c, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
}

// checkCommand is redis.acl_check_cmd.
func (e *Engine) checkCommand(c *lua.Call) {
	if c.Len() == 0 {
		raise(c, "ERR Please specify at least one argument for this redis lib call")
	}
	c.ChargeStrict(stepsCommand + c.Len()*workOfWord)
	if _, ok := e.arguments(c); !ok {
		raise(c, "ERR Lua redis lib command arguments must be strings or integers")
	}
	if !e.commands.Known(e.argv) {
		raise(c, "ERR Invalid command passed to redis.acl_check_cmd()")
	}
	c.Return(lua.Bool(e.commands.Allowed(e.argv)))
}
