package clients

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestCommandLog(t *testing.T) {
	c := startNode(t, "--commandlog-request-larger-than", "100", "--commandlog-reply-larger-than", "100").dial(t)
	long := strings.Repeat("x", 93)      // its reply has 100 bytes
	c.Want("SET short "+long[:67], "OK") // 98 bytes
	c.Want("SET k "+long, "OK")
	c.Want("CONFIG SET masterauth "+long, "OK")
	c.Contains("AUTH a b "+long, "ERR")
	c.Want("COMMANDLOG LEN large-request", "(integer) 2")
	for _, line := range []string{"GETRANGE k 1 -1", "GET k", "GETDEL k", "CONFIG GET masterauth"} {
		c.Run(line)
	}
	c.Want("COMMANDLOG LEN LARGE-REPLY", "(integer) 3")
	c.Contains("COMMANDLOG GET -1 large-reply", "(integer) 100", `"GET"`, `"getdel"`, `"CONFIG"`)
	c.Contains("COMMANDLOG GET 2 large-request", "(integer) 120", `"SET"`, "(redacted)")
	c.Want("SETRANGE big 4999999 x", "(integer) 5000000")
	c.Run("GET big") // is sent in pieces
	c.Contains("COMMANDLOG GET 1 large-reply", "(integer) 5000012")
	c.Want("COMMANDLOG RESET large-request", "OK")
	c.Want("COMMANDLOG LEN large-request", "(integer) 0")
	c.Want("CONFIG SET commandlog-execution-slower-than 0", "OK")
	c.Contains("COMMANDLOG GET 1 slow", "commandlog-execution-slower-than")
	c.Contains("COMMANDLOG LEN other", "ERR type should be")
	c.Contains("COMMANDLOG GET -2 slow", "ERR count should be")
}

// TestHotKeys expects the byte counts and the errors of redis-server 8.6.
func TestHotKeys(t *testing.T) {
	c := startNode(t, "--cluster-enabled", "yes").dial(t)
	for _, step := range [][2]string{
		{"HELLO 3", "proto"}, {"HOTKEYS GET", "nil"}, {"HOTKEYS STOP", "nil"}, {"HOTKEYS START", "METRICS parameter is required"},
		{"HOTKEYS START METRICS 0 CPU", "must be > 0"}, {"HOTKEYS START METRICS 2 CPU", "does not match"},
		{"HOTKEYS START METRICS 2 CPU CPU", "more than once"}, {"HOTKEYS START METRICS 1 x", "no valid metrics"},
		{"HOTKEYS START METRICS 1 CPU COUNT 65", "between 1 and 64"}, {"HOTKEYS START METRICS 1 CPU SAMPLE 0", "positive"},
		{"HOTKEYS START METRICS 1 CPU SLOTS 2 5 5", "duplicate"}, {"HOTKEYS START METRICS 1 CPU SLOTS 2 5", "not enough"},
		{"HOTKEYS START METRICS 1 CPU x", "syntax error"},

		{"HOTKEYS START METRICS 2 CPU NET", "OK"}, {"HOTKEYS START METRICS 1 NET", "already in progress"},
		{"HOTKEYS RESET", "stop tracking first"},
		{"SET a 1", "OK"}, {"MGET a b", "1"}, {"HOTKEYS STOP", "OK"}, {"GET b", "nil"},
		{"HOTKEYS GET", `"by-net-bytes" ["a" (integer) 53 "b" (integer) 21]`},
		{"HOTKEYS GET", `"total-net-bytes" (integer) 74 "by-cpu-time-us" ["a"`},
		{"HOTKEYS RESET", "OK"}, {"HOTKEYS GET", "nil"},

		{"HOTKEYS START METRICS 1 NET SLOTS 3 3300 5 6", "OK"}, {"GET a", "1"}, {"GET b", "nil"},
		{"HOTKEYS GET", `"by-net-bytes" ["b" (integer) 23]`}, {"HOTKEYS GET", "[[(integer) 5 (integer) 6] [(integer) 3300]]"},
		{"HOTKEYS STOP", "OK"}, {"HOTKEYS START METRICS 1 NET DURATION 1", "OK"},
	} {
		c.lines(step[0])
		c.gets(step[1])
	}
	process.Await(t, "the search ends by itself", func() bool {
		c.lines("HOTKEYS RESET")
		return c.Next() == "+ OK"
	})
}
