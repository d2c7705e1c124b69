package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// TestNestedWork checks that a command called by a script is charged for the elements that it
// visits, not for the size of its keys.
func TestNestedWork(t *testing.T) {
	t.Parallel()
	const some, many, bytes = 100, 10_000, 1 << 20
	r := scripted(t)
	steps := 0
	r.o.CommandTable = command.NewTable(append(command.Families(), []command.Spec{{Name: "COUNTED", Arity: command.AtLeast(2), Write: func(
		c *command.WriteCall,
	) (resp.Value, error) {
		n := command.ScriptCalls{Table: c.Scripting.CommandTable, Tx: c.Tx}
		reply := n.Call(c.From(1), resp.RESP2)
		steps = n.Work()
		return reply, nil
	}}})...)
	r.reopen()
	set, zset, list := "SADD|set", "ZADD|zset", "RPUSH|list"
	for i := range many {
		set += fmt.Sprint("|", i, "m")
		zset += fmt.Sprint("|", i, "|", i, "m")
		list += fmt.Sprint("|", i)
	}
	for _, line := range []string{set, "SADD|few|1m|2m", zset, list, fmt.Sprint("SETBIT|bits|", 8*bytes-1, "|1"), "SET|short|" +
		strings.Repeat("ab", 500), "PFADD|hll|a"} {
		r.says(line, "...")
	}
	for i := range some {
		r.says(fmt.Sprint("XADD|stream|", i+1, "|f|v"), "...")
	}
	for _, c := range []struct {
		minSteps, maxSteps int
		commands           string
	}{
		{0, 1000, "GET short, BITCOUNT bits 0 9, BITPOS bits 0, GETBIT bits 9, SETBIT bits 9 1, GETRANGE bits 0 9, STRLEN bits, LRANGE " +
			"list 5000 5009, LINDEX list 5000, LPOS list 5," +
			"SINTERCARD 2 set few, SINTERCARD 2 set set LIMIT 1, ZINTERCARD 2 zset few, SISMEMBER set 5m, SRANDMEMBER set, SSCAN set 0 " +
			"COUNT 5, ZCOUNT zset -inf +inf," +
			"ZRANGE zset 5000 5009, ZREMRANGEBYRANK zset 0 1, ZSCAN zset 0, LTRIM list 0 -2, SCAN 0 COUNT 5, KEYS few, DEL nothing"},
		{bytes / 16, bytes, "BITCOUNT bits, BITCOUNT bits 0 -1, BITPOS bits 1 10, BITOP NOT to bits, BITOP AND to bits short, COPY bits " +
			"to REPLACE, DIGEST bits, LCS short short LEN"},
		{500, 1000, "SCAN 0 MATCH sh* COUNT 1"},
		{2000, 10_000, "HINCRBYFLOAT hash f 1e300"},
		{100 * some, 1000 * some, "DUMP stream"},
		{1000, 10_000, "PFCOUNT hll, PFCOUNT hll hll, PFMERGE merged hll"},
		{bytes / 2, bytes, "XADD once IDMPAUTO producer * f " + strings.Repeat("x", bytes)},
		{bytes / 8, bytes, "SETRANGE bits 0 " + strings.Repeat("x", bytes/16)},
		{90 * many, 200 * many, "LMOVEM list list RIGHT RIGHT COUNT 100000 BULK, SDIFFCARD 2 set set"},
		{20 * (many - 5), 600 * many, "SINTERCARD 2 set set, SUNIONCARD 2 set few, SDIFFCARD 2 set few, SUNIONSTORE to set few, " +
			"SINTERSTORE to set set, SDIFFSTORE to set few, ZINTERCARD 2 zset set," +
			"ZUNIONSTORE to 2 zset few, ZINTERSTORE to 2 zset set, ZDIFFSTORE to 2 zset few, ZRANGESTORE to zset 0 -1, LPOS list none, " +
			"LINSERT list BEFORE none x, LREM list 0 none," +
			"SORT list LIMIT 0 1, SORT set ALPHA LIMIT 0 1, SORT list BY nosort GET *x LIMIT 0 1, SORT list STORE to, COPY set to " +
			"REPLACE, COPY list to REPLACE, SSCAN set 0 COUNT 100000 MATCH none," +
			"DUMP set, ZREMRANGEBYRANK zset 1 -1"},
		{0, 1000, "LTRIM list 1 1"},
	} {
		for line := range strings.SplitSeq(c.commands, ",") {
			line = strings.ReplaceAll(strings.TrimSpace(line), " ", "|")
			if got := r.run(counted(line))[0]; got[0] == '-' {
				t.Errorf("%s: %q", line, got)
			}
			if steps < c.minSteps || steps > c.maxSteps {
				t.Errorf("%.99s took %d steps, want %d to %d", line, steps, c.minSteps, c.maxSteps)
			}
		}
	}
	if testing.Short() {
		return // with the race detector so many steps of one goroutine take more than a minute
	}
	for _, run := range []string{"EVAL", "EVAL_RO"} {
		r.says(run+"|while true do redis.call('SUNIONCARD', 2, 'set', 'few') end|0",
			"-ERR the script took more than 200000000 steps and was taken back; ...")
	}
}

func counted(line string) *batch {
	argv := [][]byte{[]byte("COUNTED")}
	for a := range strings.SplitSeq(line, "|") {
		argv = append(argv, []byte(a))
	}
	b := &batch{}
	b.add(AppendCommand(nil, 0, argv), LocalOp{})
	return b
}
