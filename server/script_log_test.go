package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestScriptLog: the text of a script stays one line of the log, and is not taken for the server's.
func TestScriptLog(t *testing.T) {
	t.Parallel()
	var log talk.Log
	n := startNodeLogging(t, &log)
	c := n.dial(t)
	c.Run(`EVAL "redis.log(redis.LOG_WARNING, 'one\\nlevel=ERROR msg=two\\27[31m') redis.log(redis.LOG_DEBUG, 'unseen')" 0`)
	c.Run(`EVAL_RO "redis.log(redis.LOG_NOTICE, ARGV[1])" 0 three`)
	for _, want := range []string{
		`level=WARN msg=redis.log text="one\nlevel=ERROR msg=two\x1b[31m"` + "\n", "level=INFO msg=redis.log text=three\n",
	} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("no line %q in\n%s", want, log.String())
		}
	}
	if strings.Contains(log.String(), "unseen") {
		t.Error("a debug message is shown")
	}
}
