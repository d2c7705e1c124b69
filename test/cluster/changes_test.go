package cluster

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// pageProgram writes the first program in Python on a page of docs to a file.
func pageProgram(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "```python\n")
	program, _, found := strings.Cut(rest, "\n```")
	file := filepath.Join(t.TempDir(), "follow.py")
	if err := os.WriteFile(file, []byte(program), 0o600); err != nil || !found {
		t.Fatalf("%s has no program in Python: %v", page, err)
	}
	return file
}

// programChecker runs a program unchanged, and accepts two commands: "at REVISION" waits until the
// program's copy has reached that revision, and "same HOST:PORT" compares the copy with a node.
const programChecker = `
import redis, sys, threading, time
program, page = sys.argv.pop(1), {"__name__": "__main__"}
threading.Thread(target=exec, args=(open(program).read(), page), daemon=True).start()

def read(r, key):
    kind = r.type(key)
    if kind == "string": return r.get(key)
    if kind == "hash":   return {k: {"value": v} for k, v in r.hgetall(key).items()}
    if kind == "set":    return {k: {} for k in r.smembers(key)}
    if kind == "zset":   return {k: {"score": str(int(v))} for k, v in r.zrange(key, 0, -1, withscores=True)}
    if kind == "stream": return {i: {"." + k: v for k, v in c.items()} for i, c in r.xrange(key)}
    return r.lrange(key, 0, -1)

for line in sys.stdin:
    what, arg = line.split()
    if what == "at":
        while int(page.get("place", "0").split("-")[0]) < int(arg): time.sleep(0.01)
        print("there", flush=True)
        continue
    there = {}
    for db in range(16):
        r = redis.Redis.from_url("redis://%s/%d" % (arg, db), encoding="latin-1", decode_responses=True)
        there.update({(str(db), key): read(r, key) for key in r.keys()})
    copy = {k: [c["value"] for _, c in sorted(v.items())] if isinstance(there.get(k), list) else v for k, v in page["data"].items()}
    wrong = [(k, there.get(k), copy.get(k)) for k in sorted(there.keys() | copy.keys()) if there.get(k) != copy.get(k)]
    print("%d keys, %d of them wrong: %.500s" % (len(there), len(wrong), wrong), flush=True)
`

// TestProgramOfThePage has the program that docs/revisions.md shows copy the data of a group. The
// node that it reads from is killed meanwhile.
func TestProgramOfThePage(t *testing.T) {
	t.Parallel()
	python, program := need.Python(t, "redis"), pageProgram(t, "revisions.md")
	r := form(t, 3)
	write := func(n *Node, from, to int) error { // some commands fail, and then change nothing
		conn, err := wire.Dial(n.Addr(), askMax)
		if err != nil {
			return err
		}
		defer conn.Close()
		lines := 0
		for i := from; i < to; i++ {
			for _, line := range []string{
				"SET s# #", "HSET h a # b# x", "HDEL h b#", "RPUSH l #", "LPUSH l x#", "SADD m #", "ZADD z # #", "XADD x * n #",
				"RENAME h h#", "RENAME h# h",
				"MOVE m 8", "SELECT 8", "SADD m #", "SWAPDB 8 9", "SELECT 0", "DEL s#", "SETRANGE long #00 #", "APPEND long x", "LPOP l",
				"XTRIM x MAXLEN 40", "LTRIM l 0 60", "SET t# 1 PX 1", "MSET u 1 v# 2 w 3",
				"RPUSH big" + strings.Repeat(" #", 150), "LTRIM big 140 -1", // so many are removed in one change
			} {
				conn.Append(strings.Fields(strings.ReplaceAll(line, "#", fmt.Sprint(i)))...)
				lines++
			}
		}
		err = conn.Flush()
		for ; lines > 0 && err == nil; lines-- {
			_, err = conn.Read()
		}
		return err
	}
	_, err := r.Nodes[0].Do("SET", "long", strings.Repeat("0123456789", 1000))
	r.must(err)
	r.must(write(r.Nodes[0], 0, 20))

	cmd := exec.Command(python, "-c", programChecker, program, r.Nodes[0].Addr(), r.Nodes[1].Addr(), r.Nodes[2].Addr())
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	r.must(err)
	out, err := cmd.StdoutPipe()
	r.must(err)
	r.must(cmd.Start())
	t.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	answers := bufio.NewScanner(out)
	ask := func(query string) string {
		t.Helper()
		_, err := io.WriteString(in, query+"\n")
		r.must(err)
		if !answers.Scan() {
			t.Fatalf("%s: the program has ended: %v", query, answers.Err())
		}
		return answers.Text()
	}
	revision := func(n *Node) string {
		t.Helper()
		reply, err := n.Do("REVISION")
		r.must(err)
		return reply.Text
	}
	ask("at " + revision(r.Nodes[0]))
	written := make(chan error, 1)
	go func() { written <- write(r.Nodes[1], 20, 60) }()
	r.Nodes[0].Kill()
	r.must(<-written)
	r.must(write(r.Nodes[2], 60, 80))
	r.must(process.Until(startMax, func() error { // keys may expire after the revision was read
		ask("at " + revision(r.Nodes[1]))
		if got := ask("same " + r.Nodes[1].Addr()); !strings.Contains(got, " 0 of them wrong") {
			return fmt.Errorf("of the copy are %s", got)
		}
		return nil
	}))
}
