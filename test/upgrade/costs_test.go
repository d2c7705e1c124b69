package upgrade

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/release"
)

// callAll calls the commands in ARGV, each of which follows its number of words. The loop uses up
// the lowest limit that can be set.
const callAll = `
for i = 1, 100000 do end
local at = 1
while at <= #ARGV do
  redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
return redis.call('INCR', 'finished')`

// sendCosts runs each case as one script, and searches for the lowest script-steps-max at which
// that finishes. The search ends with limits one step apart, so the members diverge if one of them
// charges a single step more.
func (g *group) sendCosts(n *cluster.Node) {
	g.t.Helper()
	const stepsMin, stepsMax, argumentsMax = 100_000, 1 << 20, 1000
	c, found := g.dial(n), 0
	defer c.Close()
	usual := c.do("CONFIG", "GET", "script-steps-max").Fields()["script-steps-max"]
	for _, one := range g.cases() {
		script := []string{"EVAL", callAll, "0"}
		for _, line := range slices.DeleteFunc(clientLines(one), release.IsHelp) {
			script = slices.Concat(script, []string{strconv.Itoa(len(line))}, line)
		}
		if len(script) > argumentsMax {
			continue
		}
		above := sort.Search(stepsMax-stepsMin, func(i int) bool {
			replies := c.pipeline([][]string{{"CONFIG", "SET", "script-steps-max", strconv.Itoa(stepsMin + i)}, {"FLUSHALL"}, script})
			g.check(replies[0].Err())
			return !strings.Contains(replies[2].Text, "script-steps-max")
		})
		if 0 < above && above < stepsMax-stepsMin {
			found++
		}
		g.compare("after the search for the steps of the case " + one.Name)
	}
	if g.check(c.do("CONFIG", "SET", "script-steps-max", usual).Err()); found < len(g.cases())/2 {
		g.t.Errorf("the search has found the steps of only %d cases", found)
	}
}
