package clients

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
)

// slowScript writes, and runs for milliseconds, but too briefly to be moved to the background.
const slowScript = "redis.call('SET', KEYS[1], 1) for i = 1, 4e5 do end"

func runPipeline(t *testing.T, n *testNode, commands [][]string) {
	t.Helper()
	c := dialPlain(t, n)
	for _, args := range commands {
		c.Append(args...)
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, args := range commands {
		if reply, err := c.Read(); err != nil || reply.Err() != nil {
			t.Fatalf("%v = %v, %v", args, reply, err)
		}
	}
}

// slowlogMicros returns the durations in the slow log by command line, oldest first.
func slowlogMicros(n *testNode) map[string][]int64 {
	micros := map[string][]int64{}
	for _, c := range slices.Backward(n.stats.SlowLog.Newest(1000)) {
		var words []string
		for _, arg := range c.Args {
			words = append(words, string(arg))
		}
		line := strings.Join(words, " ")
		micros[line] = append(micros[line], c.MicrosOrBytes)
	}
	return micros
}

// Each write of a batch or of a transaction has its own duration, and a slow one has its arguments
// at any threshold, also if its user has limited rights.
func TestSlowLogNamesTheSlowWrite(t *testing.T) {
	for _, c := range []struct {
		name, threshold string
		multi           bool
	}{{"pipeline", "0", false}, {"transaction", "0", true}, {"arguments", "1000", false}} {
		t.Run(c.name, func(t *testing.T) {
			n := startNode(t, "--slowlog-log-slower-than", c.threshold, "--large-request-changes", "0")
			commands := slices.Repeat([][]string{{"SET", "small", "x"}}, 20)
			commands = slices.Insert(commands, 10, []string{"EVAL", slowScript, "1", "k"})
			if c.multi {
				commands = slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
			}
			n.dial(t).Want("ACL SETUSER limited on nopass ~* +@all -flushall", "OK")
			runPipeline(t, n, slices.Insert(commands, 0, []string{"AUTH", "limited", "any"}))

			micros := slowlogMicros(n)
			script, sets := micros["EVAL "+slowScript+" 1 k"], slices.Sorted(slices.Values(micros["SET small x"]))
			if len(script) != 1 || c.threshold == "0" && (len(sets) != 20 || script[0] < 10*sets[10]) {
				t.Errorf("the slow log has %v, want the script once, and far slower than the SETs", micros)
			}
		})
	}
}

func TestSlowLogNamesTheBackgroundWrite(t *testing.T) {
	n := startNode(t, "--slowlog-log-slower-than", "1000", "--large-request-changes", "10")
	const script = "for i = 1, 5000 do redis.call('SADD', KEYS[1], i) end"
	n.dial(t).Want("ACL SETUSER limited on nopass ~* +@all -flushall", "OK")
	runPipeline(t, n, [][]string{{"AUTH", "limited", "any"}, {"EVAL", script, "1", "k"}})
	if micros := slowlogMicros(n); len(micros["EVAL "+script+" 1 k"]) != 1 {
		t.Errorf("the slow log has %v, want the script once", micros)
	}
}

func TestStagesCountRequests(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("CONFIG RESETSTAT", "OK")
	runPipeline(t, n, slices.Repeat([][]string{{"INCR", "n"}}, 500))
	c.Want("GET n", `"500"`)
	c.Contains("INFO stagestats", "stagestat_write:count=500,", "stagestat_write_queue:count=500,",
		"stagestat_write_replication:count=500,",
		"stagestat_write_apply:count=500,", "stagestat_read_wait:count=1,")
	c.Want("CONFIG RESETSTAT", "OK")
	c.Contains("INFO stagestats", "stagestat_write:count=0,usec=0,p50=0,p99=0,p99.9=0,max=0")
}

func TestDoctorNamesLargeKey(t *testing.T) {
	race.SkipSlow(t)
	n := startNode(t)
	c := n.dial(t)
	c.Want("SELECT 3", "OK")
	c.Want(`EVAL "for i = 1, 1e5 do redis.call('RPUSH', KEYS[1], 'element:' .. i * 7919 % 100003) end" 1 jobs`, "(nil)")
	c.Want("SLOWLOG RESET", "OK")
	c.Contains("SORT_RO jobs ALPHA DESC LIMIT 50000 1", "element:")
	c.Contains("LATENCY DOCTOR", "Large key ", "jobs", "SORT_RO took up to")

	c.Want("ACL SETUSER monitor on nopass +latency", "OK")
	c.Want("AUTH monitor any", "OK")
	if report := c.Run("LATENCY DOCTOR"); strings.Contains(report, "jobs") || !strings.Contains(report, "Slow command: SORT_RO") {
		t.Errorf("a user without access to keys gets %s", report)
	}
}
