package upgrade

import (
	"cmp"
	_ "embed"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/release"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

//go:embed session.txt
var sessionCases string

// client is a connection that fails the test if it breaks. Error replies are ordinary replies.
type client struct {
	*wire.Conn
	g *group
}

func (g *group) dial(n *cluster.Node) client {
	g.t.Helper()
	c, err := wire.Dial(n.Addr(), waitMax)
	g.check(err)
	return client{c, g}
}

func (c client) do(args ...string) wire.Reply {
	c.g.t.Helper()
	return c.pipeline([][]string{args})[0]
}

func (c client) pipeline(lines [][]string) (replies []wire.Reply) {
	c.g.t.Helper()
	c.Deadline(time.Now().Add(waitMax))
	for _, line := range lines {
		c.Append(line...)
	}
	c.g.check(c.Flush())
	for _, line := range lines {
		reply, err := c.Read()
		if line[0] == "SYNC" && errors.Is(err, io.ErrUnexpectedEOF) && reply.Kind == '$' {
			err = nil // no line end follows the file
		}
		if err != nil {
			c.g.t.Fatalf("no reply to %.100q: %v", line[:min(len(line), 8)], err)
		}
		replies = append(replies, reply)
	}
	return replies
}

// coverage has the commands that a member has taken, by their names in COMMAND LIST.
type coverage struct{ direct, scripted map[string]bool }

func newCoverage() coverage { return coverage{map[string]bool{}, map[string]bool{}} }

func note(sent map[string]bool, line []string) {
	sent[strings.ToLower(line[0])] = true
	sent[strings.ToLower(strings.Join(line[:min(2, len(line))], "|"))] = true
}

// noteDirect counts a command unless the member has rejected its name or its number of arguments.
func (c coverage) noteDirect(line []string, reply wire.Reply) {
	if reply.Err() == nil || !strings.HasPrefix(reply.Text, "ERR unknown") && !strings.HasPrefix(reply.Text, "ERR wrong number") {
		note(c.direct, line)
	}
}

// sendEverything sends every command of a member's table to that member.
func (g *group) sendEverything(n *cluster.Node) {
	g.t.Helper()
	sent := newCoverage()
	g.sendCases(n, sent)
	g.sendSessionCases(n, sent)
	c := g.dial(n)
	defer c.Close()
	var names []string
	for _, name := range c.do("COMMAND", "LIST").Elems {
		names = append(names, name.Text)
	}
	if slices.Sort(names); len(names) == 0 {
		g.t.Fatal("COMMAND LIST is empty")
	}
	for _, name := range names {
		if !sent.direct[name] || !sent.scripted[name] {
			g.t.Errorf("%s was not sent (directly: %v, by a script: %v): add it to ../lib/release/cases.txt, or to session.txt",
				name, sent.direct[name], sent.scripted[name])
		}
	}
	g.sendArities(c, names)
	g.sendCategories(n, names)
	g.sendDirectives(c)
}

// clientLines returns the lines of a case that a client can send, or nil if the case needs internal
// commands.
func clientLines(c release.Case) (lines [][]string) {
	for _, line := range c.Lines {
		switch {
		case line[0] == "@wait":
		case line[0] == " CONFIG":
			lines = append(lines, append([]string{"CONFIG", "SET"}, line[1:]...))
		case line[0][0] == ' ':
			return nil
		default:
			lines = append(lines, line)
		}
	}
	return lines
}

func (g *group) cases() []release.Case {
	g.t.Helper()
	cases, err := release.Cases()
	g.check(err)
	return slices.DeleteFunc(cases, func(c release.Case) bool { return clientLines(c) == nil })
}

// sendCases sends each case directly, in MULTI and through scripts, and compares the members after
// each.
func (g *group) sendCases(n *cluster.Node, sent coverage) {
	g.t.Helper()
	c := g.dial(n)
	defer c.Close()
	for _, one := range g.cases() {
		lines := clientLines(one)
		c.do("FLUSHALL")
		for i, reply := range c.pipeline(lines) {
			sent.noteDirect(lines[i], reply)
		}
		g.compare("after the case " + one.Name)
		if slices.ContainsFunc(lines, func(line []string) bool { return line[0] == "CONFIG" }) {
			continue
		}
		c.pipeline(slices.Concat([][]string{{"FLUSHALL"}, {"MULTI"}}, lines, [][]string{{"EXEC"}}))
		g.compare("after the case " + one.Name + " in MULTI")
		for _, mode := range []release.Mode{release.RESP2, release.RESP3, release.Variants} {
			for _, line := range c.store(mode, lines) {
				note(sent.scripted, line)
			}
			g.compare("after the case " + one.Name + " in scripts")
		}
	}
}

// store has scripts call commands in an empty database, and returns the commands whose replies were
// stored.
func (c client) store(mode release.Mode, lines [][]string) (stored [][]string) {
	c.g.t.Helper()
	scripts := [][]string{{"FLUSHALL"}}
	for _, line := range lines {
		scripts = append(scripts, release.Stored(mode, line))
	}
	for i, reply := range c.pipeline(scripts)[1:] {
		if reply.Err() == nil {
			stored = append(stored, lines[i])
		}
	}
	return stored
}

func (g *group) sendSessionCases(n *cluster.Node, sent coverage) {
	g.t.Helper()
	cases, err := release.Parse(strings.NewReplacer("$PORT", strconv.Itoa(n.Port), "$ADDRESS", n.Addr()).Replace(sessionCases))
	g.check(err)
	for _, one := range cases {
		c := g.dial(n)
		for _, line := range c.store(release.RESP2, one.Lines) {
			note(sent.scripted, line)
		}
		for _, line := range one.Lines {
			sent.noteDirect(line, c.do(line...))
		}
		c.Close()
		g.compare("after the case " + one.Name)
	}
}

// sendArities has scripts call each command with each number of arguments. A script can tell an
// unknown command from a forbidden one.
func (g *group) sendArities(c client, names []string) {
	g.t.Helper()
	for arguments := range 8 {
		var lines [][]string
		for _, name := range names {
			if !strings.HasPrefix(name, "flush") { // they would remove the replies
				lines = append(lines, append(strings.Split(name, "|"), slices.Repeat([]string{"1"}, arguments)...))
			}
		}
		if stored := c.store(release.RESP2, lines); len(stored) != len(lines) {
			g.t.Errorf("only %d of %d scripts have stored their replies", len(stored), len(lines))
		}
		g.compare("after each command with " + strconv.Itoa(arguments) + " arguments")
	}
}

// storeRights stores, for each command in ARGV, whether the user may call it.
const storeRights = `
redis.call('SELECT', ` + release.RepliesDatabase + `)
for _, name in ipairs(ARGV) do
  local words = {}
  for word in string.gmatch(name .. '|1|1|1|1', '[^|]+') do words[#words + 1] = word end
  redis.call('RPUSH', '` + release.RepliesKey + `', name .. ' ' .. tostring((select(2, pcall(redis.acl_check_cmd, unpack(words))))))
end`

// sendCategories has scripts store what the users of each ACL category may do, and the users who
// may only read or only write keys.
func (g *group) sendCategories(n *cluster.Node, names []string) {
	g.t.Helper()
	admin, user := g.dial(n), g.dial(n)
	defer admin.Close()
	defer user.Close()
	rules := [][]string{{"+@all", "%R~*"}, {"+@all", "%W~*"}, {"+@all"}}
	for _, category := range admin.do("ACL", "CAT").Elems {
		rules = append(rules, []string{"+@" + category.Text, "~*", "&*"})
	}
	for _, rule := range rules {
		admin.do("FLUSHALL")
		always := []string{"ACL", "SETUSER", "category", "reset", "on", "nopass", "(+eval +select +rpush ~" + release.RepliesKey + ")"}
		g.check(admin.do(append(always, rule...)...).Err())
		g.check(user.do("AUTH", "category", "any").Err())
		g.check(user.do(append([]string{"EVAL", storeRights, "0"}, names...)...).Err())
		g.compare("after the rights of " + strings.Join(rule, " "))
	}
}

// sendDirectives sets each directive to its value. Those of the whole cluster go into the log,
// where old members find them at each start.
func (g *group) sendDirectives(c client) {
	g.t.Helper()
	values := c.do("CONFIG", "GET", "*").Fields()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		c.do("CONFIG", "SET", name, values[name])
	}
	g.compare("after CONFIG SET of each directive")
}

// sendChanged has scripts call the commands of the cases with arguments that are dropped, repeated,
// or taken from other commands.
func (g *group) sendChanged(n *cluster.Node) {
	g.t.Helper()
	used := cmp.Or(*seed, uint64(time.Now().UnixNano()))
	rng, c := rand.New(rand.NewPCG(used, 0)), g.dial(n)
	defer c.Close()
	for range *changed {
		for _, one := range g.cases() {
			var lines [][]string
			pool := []string{"", "-1", "0", "1", "2", "-0", "1.5", "nan", "+inf", "(1", "*", "[^a]*", "\xff", "1e400", "none"}
			for _, line := range clientLines(one) {
				if len(line) > 20 || line[0] == "CONFIG" || len(strings.Join(line, "")) > 500 {
					break // large data would make the changed commands slow
				}
				pool = append(pool, line[1:]...)
				for range 4 {
					lines = append(lines, change(rng, line, pool))
				}
				lines = append(lines, line)
			}
			c.store([]release.Mode{release.RESP2, release.RESP3}[rng.IntN(2)], lines)
			g.compare("after changes of the case " + one.Name + " with SEED=" + strconv.FormatUint(used, 10))
		}
	}
}

func change(rng *rand.Rand, line, pool []string) []string {
	line = slices.Clone(line)
	for range 1 + rng.IntN(2) {
		at, word := 1+rng.IntN(len(line)), pool[rng.IntN(len(pool))]
		switch kind := rng.IntN(4); {
		case at == len(line) || kind == 0:
			line = slices.Insert(line, at, word)
		case kind == 1:
			line = slices.Delete(line, at, at+1)
		default:
			line[at] = word
		}
	}
	return line
}

// keepData stores data of every type, with a lease, a script and a function. checkData reads them.
func (g *group) keepData(n *cluster.Node) {
	g.t.Helper()
	c := g.dial(n)
	defer c.Close()
	lease := c.do("LEASE", "GRANT", "3600000")
	for _, reply := range c.pipeline([][]string{
		{"FLUSHALL"}, {"SET", "string", "text", "LEASE", strconv.FormatInt(lease.Int, 10)}, {"RPUSH", "list", "a", "b"},
		{"SADD", "set", "a"},
		{"ZADD", "zset", "1", "a"}, {"HSETEX", "hash", "EX", "3600", "FIELDS", "1", "f", "v"}, {"XADD", "stream", "1-1", "f", "v"},
		{"XGROUP", "CREATE", "stream", "g", "0"}, {"XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">"},
		{"FUNCTION", "LOAD", "REPLACE", "#!lua name=kept\nredis.register_function('kept', function() return redis.call('DBSIZE') end)"},
	}) {
		g.check(reply.Err())
	}
}

func (g *group) checkData(n *cluster.Node) {
	g.t.Helper()
	c := g.dial(n)
	defer c.Close()
	for line, want := range map[string]string{
		"GET string": `"text"`, "LRANGE list 0 -1": `["a" "b"]`, "SMEMBERS set": `["a"]`, "ZSCORE zset a": `"1"`, "HGET hash f": `"v"`,
		"XPENDING stream g": `[(integer) 1 "1-1" "1-1" [["c" "1"]]]`, "FCALL kept 0": "(integer) 6",
	} {
		if got := c.do(strings.Fields(line)...).String(); got != want {
			g.t.Errorf("%s: %s = %s, want %s", n.Name, line, got, want)
		}
	}
}
