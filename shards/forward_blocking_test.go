package shards

import (
	"bytes"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
)

func TestNextAttemptHasTheRemainingTimeout(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for _, line := range []string{
		"BLPOP a b 900", "BLMOVE a b LEFT LEFT 900", "BZMPOP 900 1 a MIN", "BLMOVEM a b LEFT LEFT 900 COUNT 3 OBO",
		"XREAD COUNT 1 BLOCK 900000 STREAMS BLOCK $", "XREADGROUP GROUP BLOCK c BLOCK 5 BLOCK 900000 STREAMS a >",
	} {
		args := bytes.Fields([]byte(line))
		w := BlockingWait{Spec: table.Lookup(args[0]), Deadline: time.Now().Add(time.Minute)}
		if first := bytes.Join(w.nextAttempt(args), []byte(" ")); string(first) != line {
			t.Errorf("%s is first sent as %s", line, first)
		}
		if ms, err := w.Spec.Timeout(w.nextAttempt(args)); err != nil || ms < 1 || ms > time.Minute.Milliseconds()+2 {
			t.Errorf("%s is sent again with a timeout of %d ms, %v", line, ms, err)
		}
	}
}

// FuzzReport: whatever a member reports, the command that is sent again has all of its arguments.
func FuzzReport(f *testing.F) {
	status := WaitStatus{Ticket: 1, IDs: [][]byte{[]byte("5-1")}, Unserved: &UnservedState{Revision: 2}}
	f.Add(status.Report().Encode(2))
	f.Add([]byte(`+WAITING {"ticket":1,"ids":["","","","",""]}`))
	spec := command.NewTable(command.Families()...).Lookup([]byte("XREAD"))
	f.Fuzz(func(t *testing.T, reply []byte) {
		args := bytes.Fields([]byte("XREAD BLOCK 5 STREAMS s $"))
		w := BlockingWait{Spec: spec, Deadline: time.Now()}
		w.takeReport(reply)
		if next := w.nextAttempt(args); len(next) != len(args) || string(next[0]) != "XREAD" || string(next[4]) != "s" {
			t.Errorf("after %q the command is %q", reply, next)
		}
	})
}

// blockedPop returns a request that has waited on some member.
func blockedPop() *ForwardedRequest {
	e := requestOf("BLPOP k 0")
	e.BlockingWait = &BlockingWait{
		Spec: simCommands.Lookup([]byte("BLPOP")), Status: WaitStatus{Ticket: 1, Unserved: &UnservedState{}}, statusReported: true,
	}
	return e
}

func TestElectionDoesNotUseUpRetries(t *testing.T) {
	playSteps(t, func(first, _, _ stepNode) {
		began, describe := time.Now(), first.o.DescribeGroup
		first.o.DescribeGroup = func() Group {
			g := describe()
			g.HasLeader = time.Since(began) == 0 || time.Since(began) > 2*simWriteTimeout
			return g
		}
		first.answer("BLPOP", commit.NoQuorum, commit.NoQuorum, resp.BulkString("element"))
		first.want(first.NewForwarder().Do(blockedPop()), "element")
	})
}

func TestPopIsRepeatedOnlyIfMemberIsDead(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		f, member := second.NewForwarder(), first.members[1]
		second.want(f.canRetry(first.id, blockedPop(), member.address, false), "false")
		member.process.cluster.Stop()
		second.want(f.canRetry(first.id, blockedPop(), member.address, false), "true")
	})
}
