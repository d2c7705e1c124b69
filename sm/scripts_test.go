package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

const (
	outOfSteps  = "-ERR the script took more than ..."
	outOfMemory = "-ERR the script held more than ..."
)

// writes applies a command whose arguments may have any bytes.
func (r *rig) writes(words ...string) string {
	var argv [][]byte
	for _, w := range words {
		argv = append(argv, []byte(w))
	}
	b := &batch{}
	b.add(AppendCommand(nil, 0, argv), LocalOp{})
	return r.run(b)[0]
}

// forgetsCompiled restarts the machine with all its data.
func (r *rig) forgetsCompiled() {
	if err := r.m.Sync(); err != nil {
		r.t.Fatal(err)
	}
	r.reopen()
}

// libraryOf returns a library with one function of its own name, which returns 1. It runs code when
// it is loaded.
func libraryOf(name, code string) string {
	return fmt.Sprintf("#!lua name=%s\n%s redis.register_function('%[1]s', function() return 1 end)", name, code)
}

// TestScriptCostsFromTheirVersion: entries before the version end as they did, also on a node that
// has compiled their scripts.
func TestScriptCostsFromTheirVersion(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	r.do(" CONFIG script-steps-max 1000000 script-memory-max 1048576 max-result-size 8000000")
	cases := []struct{ line, before, after string }{
		{"EVAL|local s = ('1'):rep(1e4) for i = 1, 100 do tonumber(s) end return 1|0", ":1|", outOfSteps},
		{"EVAL|local s = ('1'):rep(1e5) redis.call('SET', 'a', s) for i = 1, 30 do redis.call('COPY', 'a', 'b', 'REPLACE') end return 1|0",
			":1|", outOfSteps},
		{"EVAL|local s = ('1'):rep(4e5) return redis.call('EXISTS', s, s, s)|0", ":0|", outOfMemory},
		{"EVAL|for i = 1, 100 do redis.call('ZCOUNT', 'z', '(5e-324', 5e-324) end return 1|0", ":1|", outOfSteps},
		{"EVAL|return server == redis and server.SERVER_NAME .. server.VALKEY_VERSION|0",
			"-ERR user_script:1: Script attempted to access nonexistent global variable 'server'...", "$12|redoubt7.2.4|"},
		{"EVAL|return redis.VALKEY_VERSION_NUM|0", "$-1|", ":459268|"},
		{"FUNCTION|LOAD|#!lua name=v\nserver.register_function(server.SERVER_NAME, function() return server.call('PING') end)",
			"-ERR Error registering...", "$1|v|"},
		{"FCALL|redoubt|0", "-ERR Function not found|", "+PONG|"},
		{"EVAL|#!lua" + strings.Repeat(" ", 2<<20) + "\nreturn 1|0", ":1|", "-ERR the script is too large to compile..."},
	}
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsOfScriptCosts-1))
	for _, c := range cases {
		r.says(c.line, c.before)
	}
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsOfScriptCosts))
	r.says(cases[len(cases)-1].line, cases[len(cases)-1].after) // while it is still compiled
	for _, c := range cases {
		r.says(c.line, c.after)
	}
}

func TestCommandsOfScriptsCount(t *testing.T) {
	r := scripted(t)
	r.do(" CONFIG script-steps-max 100000 script-memory-max 1048576 max-result-size 200000")
	r.says("EVAL|for i = 1, 300 do redis.call('EXISTS', 'k') end return 1|0", ":1|")
	r.says("EVAL|for i = 1, 600 do redis.call('EXISTS', 'k') end return 1|0", outOfSteps)
	r.says("EVAL|local t = {('x'):rep(500):byte(1, 500)} for i = 1, 11 do pcall(redis.call, 'GET', unpack(t)) end|0", outOfSteps)
	r.says("SETRANGE|bits|30000|x", ":30001|")
	r.says("EVAL|for i = 1, 100 do redis.call('BITCOUNT', 'bits') end|0", outOfSteps)
	r.says("EVAL|for i = 1, 15 do redis.call('PUBLISH', 'c', ('x'):rep(1e4)) end|0", tooMuch)
	r.says("EVAL|redis.call('SADD', 's', ('x'):rep(1e4)) redis.pcall('SRANDMEMBER', 's', -1000)|0", outOfMemory)
	r.says("EXISTS|s", ":0|")
}

func TestLoadedScriptIsNotPushedOut(t *testing.T) {
	r := scripted(t)
	r.says("EVAL|return -1|0", ":-1|")
	r.writes("SCRIPT", "LOAD", "return -1")
	r.says("EVAL|return -1|0", ":-1|")
	for i := range 501 {
		r.writes("EVAL", fmt.Sprint("return ", i), "0")
	}
	for text, want := range map[string]string{"return -1": ":-1|", "return 0": "-NOSCRIPT...", "return 1": ":1|"} {
		r.says("EVALSHA|"+script.Hash([]byte(text))+"|0", want)
	}
}

func TestFailedRestoreKeepsLibraries(t *testing.T) {
	r := scripted(t)
	r.says("FUNCTION|LOAD|"+libraryOf("old", ""), "$3|old|")
	for _, payload := range []string{"damaged", string(rdb.AppendFunctions(nil, []string{libraryOf("new", ""), libraryOf("wrong", "(")}))} {
		if got := r.writes("FUNCTION", "RESTORE", payload, "FLUSH"); got[0] != '-' {
			t.Errorf("FUNCTION RESTORE %q = %s", payload, got)
		}
		for range 2 {
			r.says("FCALL|old|0", ":1|")
			r.says("FCALL|new|0", "-ERR Function not found|")
			r.forgetsCompiled()
		}
	}
}

// TestRandomOfScripts: a member that answers reads in between draws the same numbers as one that
// answers nobody.
func TestRandomOfScripts(t *testing.T) {
	withReplies, withoutReplies := scripted(t), scripted(t)
	local, waits := withoutReplies.o.FindLocalBatch, false
	withoutReplies.o.FindLocalBatch = func(node, incarnation, number uint64) *LocalBatch {
		if !waits {
			return nil
		}
		return local(node, incarnation, number)
	}
	for _, r := range []*rig{withReplies, withoutReplies} {
		r.forgetsCompiled()
		for range 2 {
			r.multi(nil, "GET k", "EVAL redis.call('APPEND','k',math.random(1e9)..',') 0")
		}
	}
	waits = true
	drawn := withReplies.do("GET k")
	withoutReplies.expect(withoutReplies.do("GET k"), drawn)
	if numbers := strings.Split(strings.Split(drawn, "|")[1], ","); len(numbers) != 3 || numbers[0] == numbers[1] {
		t.Errorf("two scripts drew %s", drawn)
	}
}

// TestLibrariesUnderLowerLimits: a node that has loaded a library before refuses the same commands
// as one that has just started.
func TestLibrariesUnderLowerLimits(t *testing.T) {
	const timeout = "-ERR Error registering functions: ERR FUNCTION LOAD timeout..."
	r := scripted(t)
	r.says("FUNCTION|LOAD|"+libraryOf("slow", "for i = 1, 2e5 do end"), "$4|slow|")
	r.do(" CONFIG script-steps-max 100000")
	for range 2 {
		r.says("FUNCTION|LOAD|"+libraryOf("other", ""), timeout)
		r.forgetsCompiled()
	}
	r.says("FUNCTION|LOAD|REPLACE|"+libraryOf("slow", ""), "$4|slow|")
	r.says("FUNCTION|LOAD|"+libraryOf("other", ""), "$5|other|")
}

func TestLibrariesTogetherAreLimited(t *testing.T) {
	const refused = "-ERR the libraries together are too large or too slow to load; script-memory-max and script-steps-max set the limits|"
	const slow = "local s = ('x'):rep(1e5) for i = 1, 5000 do s:find('x', 1, true) end" // many steps in little time
	large := func(name string) string {
		return strings.Replace(libraryOf(name, ""), " ", strings.Repeat(" ", 1<<20), 1)
	}
	for _, library := range []func(string) string{large, func(name string) string { return libraryOf(name, slow) }} {
		r := scripted(t)
		r.says("FUNCTION|LOAD|"+library("a"), "$1|a|")
		r.says("FUNCTION|LOAD|"+library("b"), refused)
		r.says("FUNCTION|LOAD|REPLACE|"+library("a"), "$1|a|")
		r.expect(r.writes("FUNCTION", "RESTORE", string(rdb.AppendFunctions(nil, []string{library("a"), library("a")})), "REPLACE"),
			refused)
		r.says("FUNCTION|DELETE|a", "+OK|")
		r.says("FUNCTION|LOAD|"+library("b"), "$1|b|")
	}
}

// TestScriptsOfOneRequest: each script is within its limits, but those of a MULTI block share the
// budget of the request.
func TestScriptsOfOneRequest(t *testing.T) {
	r := scripted(t)
	r.do(" CONFIG request-steps-max 1000000")
	const slow = "local/n=0/repeat/n=n+1;type(1)until/n>6e4"
	long := "return{" + strings.Repeat("1,", 3000)
	for _, line := range []string{
		"EVAL " + strings.ReplaceAll(slow, "/", "--[[]]") + " 0", "SCRIPT LOAD " + long + "}", "SCRIPT LOAD " + long,
	} {
		if got := r.multi(nil, line, line, line); strings.Count(got, "request-steps-max") != 1 {
			t.Errorf("%.40s three times: %s", line, got)
		}
	}
	const quick = "EVAL return(1) 0"
	r.expect(r.multi(nil, quick, quick, quick), "*3|:1|:1|:1|")
}

func TestScriptsThatMayNotWrite(t *testing.T) {
	const flagged = "-ERR Can not execute a script with write flag using *_ro command.|"
	r := scripted(t)
	r.says("EVAL|#!lua flags=no-writes\nreturn redis.pcall('SET', 'k', 1)|0",
		"-ERR Write commands are not allowed from read-only scripts.|")
	r.says("EVAL_RO|#!lua\nreturn 1|0", flagged)
	r.says("FUNCTION|LOAD|"+libraryOf("f", ""), "$1|f|")
	r.says("FCALL_RO|f|0", flagged)
}

func TestScriptWithTooFewKeys(t *testing.T) {
	scripted(t).says("EVAL|return 1|2|k", "-ERR Number of keys can't be greater than number of args|")
}

// TestScriptLeavesNothingHalfDone: a command that fails is undone, and a script's SELECT ends with
// the script.
func TestScriptLeavesNothingHalfDone(t *testing.T) {
	r := scripted(t)
	r.o.CommandTable = command.NewTable(append(command.Families(), []command.Spec{
		{Name: "HALF", Arity: command.Exactly(2), Write: func(c *command.WriteCall) (resp.Value, error) {
			c.Tx.Delete(c.At(1))
			return resp.None, command.Error("ERR half")
		}},
		{Name: "THENDB", Arity: command.Exactly(3), Write: func(c *command.WriteCall) (resp.Value, error) {
			_, err := c.Scripting.CommandTable.Lookup([]byte("EVAL")).Write(c)
			return resp.Int(int64(c.Tx.Database())), err
		}},
	})...)
	r.forgetsCompiled()
	r.says("EVAL|redis.call('SET', 'k', 1) redis.pcall('HALF', 'k') return redis.call('GET', 'k')|0", "$1|1|")
	r.says("THENDB|redis.call('SELECT', 3)|0", ":0|")
}

// TestLibraryOfTheState: a node calls the stored code, even if it has loaded another library of
// that name last.
func TestLibraryOfTheState(t *testing.T) {
	r := scripted(t)
	r.o.CommandTable = command.NewTable(append(command.Families(), []command.Spec{{Name: "UNDONE", Arity: command.Exactly(4), Write: func(
		c *command.WriteCall,
	) (resp.Value, error) {
		_, err := c.Scripting.CommandTable.Lookup([]byte("FUNCTION")).Lookup(c.At(1)).Write(c)
		return resp.None, command.Error(fmt.Sprint("ERR undone after ", err))
	}}})...)
	r.forgetsCompiled()
	r.says("FUNCTION|LOAD|"+libraryOf("f", ""), "$1|f|")
	r.says("UNDONE|LOAD|REPLACE|"+strings.Replace(libraryOf("f", ""), "1", "2", 1), "-ERR undone after <nil>|")
	r.says("FCALL|f|0", ":1|")
}

func TestScriptFlushLeavesLibraries(t *testing.T) {
	r := scripted(t)
	r.says("FUNCTION|LOAD|"+libraryOf("f", ""), "$1|f|")
	before := fmt.Sprint(r.m.Space().ScriptsInUse())
	r.says("EVAL|return 1|0", ":1|")
	r.says("SCRIPT|FLUSH", "+OK|")
	r.expect(fmt.Sprint(r.m.Space().ScriptsInUse()), before)
}
