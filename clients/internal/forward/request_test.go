package forward

import (
	"bytes"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

func TestNextAttemptHasTheRemainingTimeout(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for _, line := range []string{
		"BLPOP a b 900", "BLMOVE a b LEFT LEFT 900", "BZMPOP 900 1 a MIN", "BLMOVEM a b LEFT LEFT 900 COUNT 3 OBO",
		"XREAD COUNT 1 BLOCK 900000 STREAMS BLOCK $", "XREADGROUP GROUP BLOCK c BLOCK 5 BLOCK 900000 STREAMS a >",
	} {
		args := bytes.Fields([]byte(line))
		w, c := Wait{Deadline: time.Now().Add(time.Minute)}, router.Command{Spec: table.Lookup(args[0]), Args: args}
		if first := bytes.Join(w.nextAttempt(c).Args, []byte(" ")); string(first) != line {
			t.Errorf("%s is first sent as %s", line, first)
		}
		if ms, err := c.Spec.Timeout(w.nextAttempt(c).Args); err != nil || ms < 1 || ms > time.Minute.Milliseconds()+2 {
			t.Errorf("%s is sent again with a timeout of %d ms, %v", line, ms, err)
		}
	}
}

// FuzzReport: whatever a member reports, the command that is sent again has all of its arguments.
func FuzzReport(f *testing.F) {
	status := shards.WaitStatus{Ticket: 1, IDs: [][]byte{[]byte("5-1")}, Unserved: &shards.UnservedState{Revision: 2}}
	f.Add(status.Report().Encode(2))
	f.Add([]byte(`+WAITING {"ticket":1,"ids":["","","","",""]}`))
	spec := command.NewTable(command.Families()...).Lookup([]byte("XREAD"))
	f.Fuzz(func(t *testing.T, reply []byte) {
		args := bytes.Fields([]byte("XREAD BLOCK 5 STREAMS s $"))
		w, c := Wait{Deadline: time.Now(), OnBlocked: func() {}}, router.Command{Spec: spec, Args: args}
		w.takeReport(reply)
		if next := w.nextAttempt(c).Args; len(next) != len(args) || string(next[0]) != "XREAD" || string(next[4]) != "s" {
			t.Errorf("after %q the command is %q", reply, next)
		}
	})
}
