package sm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// scripted is a rig with the real commands.
func scripted(t *testing.T) *rig {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsNewest))
	return r
}

// says runs a command whose arguments are separated by bars, so that they may contain spaces. It
// compares the reply up to "...".
func (r *rig) says(line, want string) {
	r.t.Helper()
	var argv [][]byte
	for a := range strings.SplitSeq(line, "|") {
		argv = append(argv, []byte(a))
	}
	b := &batch{}
	if spec := r.o.CommandTable.Lookup(argv[0]); spec.Lookup([]byte("LIST")) != nil && string(argv[1]) != "LOAD" &&
		string(argv[1]) != "DELETE" {
		b.local.Ops = append(b.local.Ops, LocalOp{Kind: OpRead, Proto: resp.RESP2, Spec: spec.Lookup(argv[1]), Args: argv})
		b.command("DEL nothing")
	} else {
		b.add(AppendCommand(nil, 0, argv), LocalOp{})
	}
	got := r.run(b)[0]
	if head, cut := strings.CutSuffix(want, "..."); cut && strings.HasPrefix(got, head) {
		return
	}
	r.expect(got, want)
}

func TestScripts(t *testing.T) {
	r := scripted(t)
	r.says("EVAL|return redis.call('INCR',KEYS[1])|1|n", ":1|")
	r.says("EVAL|redis.call('INCR',KEYS[1]) return redis.call('HSET',KEYS[1],1,2)|1|n",
		"-WRONGTYPE Operation against a key holding the wrong kind of value script: ...")
	r.says("GET|n", "$1|2|") // an error leaves what was written before
	r.says("EVAL|redis.call('INCR',KEYS[1]) while true do end|1|n",
		"-ERR the script took more than 200000000 steps and was taken back; script-steps-max sets the limit|")
	r.says("EVAL|redis.call('INCR',KEYS[1]) local s = 'x' while true do s = s .. s end|1|n",
		"-ERR the script held more than 134217728 bytes and was taken back; script-memory-max sets the limit|")
	r.says("GET|n", "$1|2|") // an exceeded limit does not
	r.says("EVAL|local a, b = redis.call('TIME'), redis.call('TIME') return a[2] == b[2]|0", "$-1|")
	r.says("EVAL|redis.call('SELECT', 3) redis.call('SET', 'n', 'other')|0", "$-1|")
	r.says("GET|n", "$1|2|")
}

// TestScriptsStay: what one node loaded is there after a restart.
func TestScriptsStay(t *testing.T) {
	r := scripted(t)
	r.says("EVAL|return 1|0", ":1|")
	r.says("FUNCTION|LOAD|#!lua name=l\nredis.register_function('f', function(keys, args) return redis.call('INCRBY', keys[1], "+
		"args[1]) end)", "$1|l|")
	r.says("FUNCTION|LOAD|#!lua name=m\nredis.register_function('F', function() end)", "-ERR Function F already exists|")
	for range 2 {
		r.says("EVALSHA|E0E1f9fabfc9d4800c877a703b823ac0578ff8db|0", ":1|")
		r.says("EVALSHA|e0e1f9fabfc9d4800c877a703b823ac0578ff8dc|0", "-NOSCRIPT No matching script. Please use EVAL.|")
		r.says("FCALL|f|1|n|5", ":...")
		if err := r.m.Sync(); err != nil {
			t.Fatal(err)
		}
		r.reopen()
	}
	r.says("GET|n", "$2|10|")
	r.says("FUNCTION|DELETE|l", "+OK|")
	r.reopen()
	r.says("FCALL|f|1|n|5", "-ERR Function not found|")
}

// TestShortScripts checks that a script may not begin with a write that needs more space when
// memory is short.
func TestShortScripts(t *testing.T) {
	r := scripted(t)
	r.says("SET|lock|me", "+OK|")
	r.says(" EVAL|return redis.call('SET','a',1)|0", "-OOM command not allowed when used memory > 'maxmemory'. script: ...")
	r.says("  EVAL|return redis.call('SET','a',1)|0", "-NOSPACE ...")
	r.says(" EVAL|redis.call('DEL','lock') return redis.call('SET','a',1)|0", "+OK|")
	r.says(" EVAL|#!lua\nreturn 1|0", "-OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'|")
	r.says(" EVAL|#!lua flags=allow-oom\nreturn redis.call('SET','a',1)|0", "+OK|")
	r.says("EVAL|return redis.call('SET','a',1)|0", "+OK|")
	r.expect(r.multi(nil, " EVAL return(1) 0"), "*1|:1|")
}

// TestScriptsNeverWait: a script cannot wait for a stream, as in Redis.
func TestScriptsNeverWait(t *testing.T) {
	r := scripted(t)
	r.says("XADD|s|1-1|a|b", "$3|1-1|")
	r.says("XGROUP|CREATE|s|g|0", "+OK|")
	r.says("EVAL|return redis.call('xread','block','0','STREAMS','s','0')|0", "*1|*2|$1|s|...")
	r.says("EVAL|return redis.call('XREADGROUP','GROUP','g','c','BLOCK','x','STREAMS','s','>')|0",
		"-ERR timeout is not an integer or out of range script: ...")
	r.says("EVAL|return redis.call('XREAD','COUNT','x','BLOCK','1','STREAMS','s','0')|0",
		"-ERR value is not an integer or out of range script: ...")
	r.says("EVAL|return #redis.call('XREADGROUP','GROUP','g','c','STREAMS','s','>')|0", ":1|")
}

// TestScriptLog checks that a script's log lines are reported on the node whose client waits, and
// that their number is limited.
func TestScriptLog(t *testing.T) {
	r := scripted(t)
	var said []string
	r.o.ScriptLog = func(level int, text string) { said = append(said, fmt.Sprint(level, " ", text)) }
	r.reopen()
	expect := func(want ...string) {
		t.Helper()
		if !slices.Equal(said, want) {
			t.Errorf("got %.300q, want %.300q", said, want)
		}
		said = nil
	}
	const line = "redis.log(redis.LOG_WARNING, 'a', 1, nil, {}, 'b')"
	r.says("EVAL|"+line+"|0", "$-1|")
	expect("3 a 1 b")
	r.apply(SealBatch(nil, r.header(1), AppendCommand(nil, 0, [][]byte{[]byte("EVAL"), []byte(line), []byte("0")})))
	expect()
	r.says("EVAL|redis.log(0, ('x'):rep(5000))|0", "$-1|")
	expect("0 " + strings.Repeat("x", 1024))
	r.says("EVAL|redis.log(0/0, 'x')|0", "-ERR Invalid debug level. ...")
	r.says("EVAL|for i = 1, 150 do redis.log(2, i) end redis.log(3, 'end')|0", "$-1|")
	if len(said) != 102 || said[99] != "2 100" || said[100] != "3 end" || said[101] != "2 50 more lines of this script are left out" {
		t.Errorf("got %q", said)
	}
}
