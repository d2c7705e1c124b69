package clients

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// A pipeline gets the same replies as on a node without background requests, whichever of its
// requests turn out to be large.
func TestPipelinesKeepTheirOrder(t *testing.T) {
	const push = "EVAL for/i=1,ARGV[1]/do/redis.call('RPUSH','l',redis.call('INCR','n'))/end/return/redis.call('LLEN','l') 0 "
	steps := [][]string{
		{push + "1"}, {push + "1"}, {push + "9"}, {"INCR n"}, {"LPOP l"}, {"GET n"}, {"LRANGE l -3 -1"}, {"PING"}, {"NOSUCH"},
		{"BLPOP l none 0.01"},
		{"SELECT 1", "INCR n", "SELECT 0"}, {"CLIENT REPLY SKIP", push + "9"}, {"COPY l m REPLACE", "LLEN m"}, {"DBSIZE"},
		{"MULTI", "INCR n", "PING", "LLEN l", "EXEC"}, {"MULTI", push + "9", "GET n", "EXEC"}, {"SET big " + strings.Repeat("x", 200_000)},
	}
	forking := startWithLowThreshold(t)
	clients := [2]*testClient{forking.dial(t), startNode(t, "--large-request-changes", "0").dial(t)}
	rng := rand.New(rand.NewPCG(40, 1))
	for round := range 10 {
		var lines []string
		for range 30 {
			lines = append(lines, steps[rng.IntN(len(steps))]...)
		}
		var replies [2]string
		for i, c := range clients {
			for _, line := range lines {
				args := strings.Fields(line)
				if args[0] == "EVAL" {
					args[1] = strings.ReplaceAll(args[1], "/", " ")
				}
				c.Append(args...)
			}
			for c.Send("ECHO", "end"); !strings.HasSuffix(replies[i], "end\n"); {
				replies[i] += c.Next() + "\n"
			}
		}
		if replies[0] != replies[1] {
			t.Fatalf("round %d: %.40q has the replies\n%swant\n%s", round, lines, replies[0], replies[1])
		}
	}
	if jobs := forking.largeWriteRunner.JobsRunInBackground.Load(); jobs < 30 {
		t.Errorf("only %d requests ran in the background", jobs)
	}
}

// What a client has sent after a large request takes effect though the client is gone.
func TestSkippedWritesOutliveTheirClient(t *testing.T) {
	n := startWithLowThreshold(t)
	c, sender := n.dial(t), n.dial(t)
	sender.Append("EVAL", "while redis.call('INCR','n') < 100000 do end", "0")
	sender.Send("RENAME", "n", "done")
	process.Await(t, "the script has begun", func() bool {
		return n.keyLocks.Any() || n.machine.Scripting().AnyKillable() || n.largeWriteRunner.JobsRunInBackground.Load() > 0
	})
	sender.Close()
	process.Await(t, "the second write is applied", func() bool { return c.Run("GET done") == `"100000"` })
}

// While a script depends on a whole database, only the writers of that database wait.
func TestLockedDatabase(t *testing.T) {
	n := startWithLowThreshold(t)
	c, script, writer := n.dial(t), n.dial(t), n.dial(t)
	c.Run("SET k old")
	script.Send("EVAL", "redis.call('DEL',unpack(redis.call('KEYS','*'))) while true do end", "0")
	process.Await(t, "the script runs with its lock", func() bool {
		defer n.machine.RUnlock()
		return n.machine.RLock() && n.machine.Space().AnyLocked(n.machine.LogTime()) && n.machine.Scripting().AnyKillable()
	})
	writer.Send("SET", "new", "1", "GET")
	c.Want("GET k", `"old"`)
	c.Want("PUBLISH channel text", "(integer) 0")
	c.Want("SELECT 1", "OK")
	c.Want("SET k 1", "OK")
	c.Want("SELECT 0", "OK")
	c.Want("EXISTS new", "(integer) 0")
	process.Await(t, "the script is killed", func() bool { return c.Run("SCRIPT KILL") == "OK" })
	script.Expect("- ERR Script killed by user with SCRIPT KILL...")
	writer.Next()
	c.Want("EXISTS k new", "(integer) 2")
}

// Large requests succeed in the background while other clients write to their undeclared keys, keys
// expire, and other requests want the same database.
func TestLargeRequestsSucceedUnderConflicts(t *testing.T) {
	n := startWithLowThreshold(t)
	c := n.dial(t) // before the scripts start, since it deletes all keys
	const rounds = 10
	done := make(chan string)
	for client := range 3 {
		c := n.dial(t)
		go func() {
			failed := ""
			for i := 0; i < rounds && failed == ""; i++ {
				script := "for i=1,2000 do redis.call('INCR','n') end"
				if client > 0 {
					script += " return #redis.call('KEYS','*')"
				}
				if _, err := c.Do("EVAL", script, "0"); err != nil {
					failed = err.Error()
				}
			}
			done <- failed
		}()
	}
	increments := 0
	for running := 3; running > 0; {
		select {
		case failed := <-done:
			if running--; failed != "" {
				t.Error(failed)
			}
		default:
			c.Run("INCR n")
			c.Run(fmt.Sprint("SET volatile", increments, " v PX 2"))
			increments++
		}
	}
	c.Want("GET n", fmt.Sprintf(`"%d"`, 3*rounds*2000+increments))
	if got := n.largeWriteRunner.JobsRunInApply.Load(); got > 0 {
		t.Errorf("%d requests ran in apply", got)
	}
}

// An endless script is aborted by the clock, also in a pipeline, in a transaction, and if it only
// reads.
func TestRequestTimeMax(t *testing.T) {
	n := startNode(t, "--request-time-max", "50")
	c := n.dial(t)
	const endless, tooLong = "redis.pcall('SET','k',1) while true do end",
		"the request took more than 50 ms and was rolled back; request-time-max sets the limit"
	c.Append("EVAL", endless, "0")
	c.Append("EVAL_RO", endless, "0")
	c.Append("MULTI")
	c.Append("SET", "a", "1")
	c.Append("EVAL", endless, "0")
	c.sendAll("EXEC", "EXISTS a k")
	c.Expect("- ERR "+tooLong, "- ERR "+tooLong, "+ OK", "+ QUEUED", "+ QUEUED", "- EXECABORT Transaction discarded because of: "+tooLong,
		": 0")
}

// If a read in a transaction exceeds a limit, the transaction's writes are rolled back.
func TestReadLimitRollsBackTransaction(t *testing.T) {
	for limit, reads := range map[string][]string{
		"request-steps-max":          strings.Split(strings.Repeat("LPOS l none|", 100)+"LLEN l", "|"),
		"client-output-buffer-limit": {"SRANDMEMBER s -1000000"},
	} {
		n := startNode(t, "--client-output-buffer-limit", "normal 1mb 0 0")
		c := n.dial(t)
		c.Run("RPUSH l" + strings.Repeat(" x", 1000))
		c.Run("SADD s member")
		if limit == "request-steps-max" {
			c.Run("CONFIG SET request-steps-max 10000")
		}
		for _, line := range append([]string{"MULTI", "SET k v"}, reads...) {
			c.Run(line)
		}
		c.Contains("EXEC", "EXECABORT", limit)
		c.Want("EXISTS k", "(integer) 0")
	}
}

// A snapshot shows that a batch was applied, but not whether a request in it was rolled back or
// skipped.
func TestLostReplyOfAttemptIsUnknown(t *testing.T) {
	for _, c := range []struct {
		op   sm.LocalOp
		want resp.Value
	}{{sm.LocalOp{}, commit.ReplyLost}, {sm.LocalOp{IsBoundedAttempt: true}, commit.OutcomeUnknown},
		{sm.LocalOp{InWriteChain: true}, commit.OutcomeUnknown}} {
		if got := failureOf(&c.op, commit.ReplyLost); string(got.Text()) != string(c.want.Text()) {
			t.Errorf("trial %v, chained %v: %s, want %s", c.op.IsBoundedAttempt, c.op.InWriteChain, got.Text(), c.want.Text())
		}
	}
}
