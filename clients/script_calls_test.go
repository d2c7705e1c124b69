package clients

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestScriptsShow: operators see what scripts call where Redis shows it.
func TestScriptsShow(t *testing.T) {
	n := startNode(t)
	c, m := n.dial(t), n.dial(t)
	c.Want("CONFIG SET slowlog-log-slower-than 0", "OK")
	c.Want("CONFIG RESETSTAT", "OK")
	m.Send("MONITOR")
	m.Expect("+ OK")
	c.Want(`EVAL "redis.call('SET',KEYS[1],'1') redis.pcall('HGET',KEYS[1],'f') redis.pcall('SET') redis.call('SELECT',3) return `+
		`redis.call('INCR','n')" 1 a`, "(integer) 1")
	c.Want(`EVAL_RO "return redis.call('GET',KEYS[1])" 1 a`, `"1"`)
	c.Contains(`EVAL "return redis.call('HGET',KEYS[1],'f')" 1 a`, "WRONGTYPE")
	for _, want := range []string{`[0 127.0.0.1] "EVAL"`, `[0 lua] "SET" "a" "1"`, `[0 lua] "HGET" "a" "f"`, `[3 lua] "SELECT" "3"`,
		`[3 lua] "INCR" "n"`, `[0 127.0.0.1] "EVAL_RO"`, `[0 lua] "GET" "a"`} {
		r, err := m.Read()
		if err != nil {
			t.Fatal(err)
		}
		if got := regexp.MustCompile(`^\S+ |:\d+`).ReplaceAllString(r.Text, ""); !strings.HasPrefix(got, want) {
			t.Errorf("MONITOR shows %s, want %s", got, want)
		}
	}
	c.Contains("INFO commandstats", "cmdstat_eval:calls=2,", "cmdstat_eval_ro:calls=1,", "cmdstat_set:calls=1,", "cmdstat_incr:calls=1,",
		"cmdstat_hget:calls=2,", "rejected_calls=1,failed_calls=0", "rejected_calls=0,failed_calls=2")
	c.Contains("INFO errorstats", "errorstat_ERR:count=1\r\n", "errorstat_WRONGTYPE:count=2")
	c.Contains("SLOWLOG GET 20", `"HGET"`, `"?:0"`)
	c.Want(`FUNCTION LOAD "#!lua name=l\nredis.register_function{function_name='f', callback=function() return 1 end, `+
		`flags={'no-writes'}}"`, `"l"`)
	c.Contains("INFO memory", "number_of_cached_scripts:3\r\nnumber_of_functions:1\r\nnumber_of_libraries:1")
}

// The line of a script's call is posted to the monitor's loop, which may read a command first.
func TestMonitorShowsAScriptBeforeTheNextCommand(t *testing.T) {
	n := startNode(t)
	monitor := n.stepped(t)
	monitor.want("MONITOR", "+OK")
	n.dial(t).Want(`EVAL_RO "return redis.call('GET','a')" 0`, "(nil)")
	monitor.want("ECHO later", `"EVAL_RO"`, `lua] "GET"`, `"ECHO"`)
}

// TestNoWritesScripts: a script or function that is declared no-writes runs as a read, which a
// pause of writes does not stop.
func TestNoWritesScripts(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("SET a 1", "OK")
	c.Want(`FUNCTION LOAD "#!lua name=l\nredis.register_function{function_name='f', callback=function(keys) return redis.call('GET', `+
		`keys[1]) end, flags={'no-writes'}}"`, `"l"`)
	const text = "#!lua flags=no-writes\nreturn redis.call('GET',KEYS[1])"
	forms := func(reads bool, words ...string) {
		t.Helper()
		var args [][]byte
		for _, w := range append(words, "1", "a") {
			args = append(args, []byte(w))
		}
		if e := n.scriptForm(n.commands.Find(args[0]), args); (e.Write == nil) != reads {
			t.Errorf("%q: a read %v", words, e.Write == nil)
		}
	}
	c.Want("CLIENT PAUSE 100000 WRITE", "OK")
	forms(true, "EVAL", text)
	for range 2 {
		c.Want(strings.ReplaceAll(`EVAL "`+text+`" 1 a`, "\n", `\n`), `"1"`)
		forms(true, "EVAL", text)
	}
	forms(true, "EVALSHA", "19FD3a4c72d8fa253f1e519bd2d756a252e0846c")
	forms(true, "FCALL", "F")
	forms(false, "EVAL", "return 1")
	forms(false, "EVALSHA", "none")
	forms(false, "FCALL", "none")
	c.Want("EVALSHA 19FD3a4c72d8fa253f1e519bd2d756a252e0846c 1 a", `"1"`)
	c.Want("FCALL F 1 a", `"1"`)
	c.Contains(`EVAL "#!lua flags=no-writes\nreturn redis.call('SET','a',2)" 0`, "Write commands are not allowed from read-only scripts")
	c.Want("CLIENT UNPAUSE", "OK")
}

// TestLongReadingScript: other clients are served while a long read-only script runs. It sees the
// state at its start, and can be killed.
func TestLongReadingScript(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, long := n.dial(t), n.dial(t)
	c.Want(`FUNCTION LOAD "#!lua name=l\nredis.register_function{function_name='f', callback=function() while redis.call('GET','a') == `+
		`'1' do end return 'changed' end, flags={'no-writes'}}"`, `"l"`)
	c.Want("SET a 1", "OK")
	long.Send("FCALL_RO", "f", "0")
	for !strings.Contains(c.Run("FUNCTION STATS"), "duration_ms") {
		if t.Failed() {
			return
		}
	}
	began := time.Now()
	c.Want("SET a 2", "OK")
	for range 20 {
		c.Run("INCR n")
	}
	t.Log("21 writes beside it took", time.Since(began))
	c.Contains("SCRIPT KILL", "You can only call FUNCTION KILL")
	c.Want("FUNCTION KILL", "OK")
	long.Expect("- ERR Script killed by user with SCRIPT KILL...")
	c.Want("FUNCTION KILL", "(error) NOTBUSY No scripts in execution right now.")
	c.Want("FCALL_RO f 0", `"changed"`)
}

// TestScriptProtocol: scripts may ask for one value of each type, which is the same on every node,
// and for nothing else of DEBUG.
func TestScriptProtocol(t *testing.T) {
	c := startNode(t).dial(t)
	for _, e := range []struct{ kind, want string }{
		{"map", `"{\"map\":{\"1\":true,\"2\":false,\"0\":false}}"`},
		{"bignum", `"{\"big_number\":\"1234567999999999999999999999999999999\"}"`},
		{"null", `"null"`},
		{"attrib", `"\"Some real reply following the attribute\""`},
	} {
		c.Want(`EVAL "redis.setresp(3) return cjson.encode(redis.call('DEBUG','PROTOCOL',ARGV[1]))" 0 `+e.kind, e.want)
	}
	c.Contains(`EVAL "return redis.call('DEBUG','PROTOCOL','push')" 0`, "RESP2 is not supported by this command")
	c.Contains(`EVAL "return redis.call('DEBUG','SLEEP','0')" 0`, "This Redis command is not allowed from script")
	c.Contains(`EVAL "return redis.call('DEBUG','PROTOCOL')" 0`, "This Redis command is not allowed from script")
	c.Want(`ACL SETUSER reader on nopass ~* +@all -@dangerous`, "OK")
	c.Want(`AUTH reader x`, "OK")
	c.Contains(`EVAL "return redis.call('DEBUG','PROTOCOL','map')" 0`, "can't run this command")
}

// TestFunctionsChange: a call finds the function in the current libraries.
func TestFunctionsChange(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	load := func(library, function, result string) string {
		return `"#!lua name=` + library + `\nredis.register_function('` + function + `', function() return ` + result + ` end)"`
	}
	c.Want("FUNCTION LOAD "+load("m", "f", "1"), `"m"`)
	c.Want("FCALL F 0", "(integer) 1")
	c.Want("FUNCTION LOAD REPLACE "+load("m", "f", "2"), `"m"`)
	c.Want("FCALL f 0", "(integer) 2")
	c.Want("FUNCTION LOAD "+load("z", "g", "3"), `"z"`)
	c.Want("FUNCTION LOAD "+load("a", "h", "4"), `"a"`)
	c.Contains("FUNCTION LOAD REPLACE "+load("a", "g", "5"), "Function g already exists")
	c.Want("FCALL h 0", "(integer) 4")
	if got := regexp.MustCompile(`"library_name" *\n *\d+\) +"(.)"|library_name.*"(.)"`).FindAllString(c.Run("FUNCTION LIST"),
		-1); len(got) != 3 || !strings.Contains(got[0], `"a"`) || !strings.Contains(got[2], `"z"`) {
		t.Errorf("libraries are %q, want a, m and z", got)
	}
	c.Want("FUNCTION DELETE m", "OK")
	c.Contains("FCALL f 0", "Function not found")
	c.Want("FCALL g 0", "(integer) 3")
	c.Want("FUNCTION FLUSH", "OK")
	c.Contains("FCALL g 0", "Function not found")
}
