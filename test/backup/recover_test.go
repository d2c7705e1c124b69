package backup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// Two of three nodes are permanently lost. The third one becomes a single-node group, which others
// join.
func TestRecover(t *testing.T) {
	t.Parallel()
	a := start(t, "")
	b := start(t, "", "--join", a.Addr)
	c := start(t, "", "--join", a.Addr)
	a.eventually("WAIT 2 1", "(integer) 2")
	fill(a)
	for i := range 200 {
		a.ask(fmt.Sprintf("SET k%d %d", i, i))
	}
	c.want("GET k199", `"199"`) // so c has applied all of it
	cluster := c.field("RAFT INFO", "cluster")
	for _, n := range []*node{a, b, c} {
		n.Kill()
	}
	out := run(t, "recover", "--dir", c.dir)
	if !strings.Contains(out, "new group with one member") {
		t.Errorf("recover says %q", out)
	}
	refused(t, "raft.before-recover", "recover", "--dir", c.dir)
	r := start(t, c.dir)
	wantFilled(r)
	for i := range 200 {
		r.want(fmt.Sprintf("GET k%d", i), fmt.Sprintf("%q", fmt.Sprint(i)))
	}
	if r.field("RAFT INFO", "cluster") == cluster {
		t.Error("the recovered node belongs to the old cluster")
	}
	joinAndCompare(t, r)
}

// A member whose log is damaged is told to repair itself. It can give up the rest of its log only
// by leaving its group, which might otherwise elect it and lose those writes too.
func TestRecoverDamagedLog(t *testing.T) {
	t.Parallel()
	a := start(t, "")
	b := start(t, "", "--join", a.Addr)
	a.eventually("WAIT 1 1", "(integer) 1")
	a.ask("SET before 1", "SET k damage-this", "SET after 1")
	b.want("GET after", `"1"`)
	group := b.field("RAFT INFO", "cluster")
	for _, n := range []*node{a, b} {
		process.Await(t, "MEMBERS lists both", func() bool {
			text, _ := os.ReadFile(filepath.Join(n.dir, "MEMBERS"))
			return bytes.Count(text, []byte("\nmember ")) == 2
		})
	}
	b.stop() // its state is ahead of the damage
	a.Kill()
	for _, n := range []*node{a, b} {
		segments, _ := filepath.Glob(filepath.Join(n.dir, "raft", "*", "*", "log", "*.raftlog"))
		content, err := os.ReadFile(segments[0])
		must(t, err)
		must(t, os.WriteFile(segments[0], bytes.Replace(content, []byte("damage-this"), []byte("damaged-now"), 1), 0o600))
		_, err = tool("--dir", n.dir, "--port", strconv.Itoa(n.Port))
		if said := fmt.Sprint(err); !strings.Contains(said, "redoubt repair") || strings.Contains(said, "truncat") {
			t.Errorf("the startup says %s", said)
		}
		refused(t, "the Raft log is damaged", "recover", "--dir", n.dir)
		run(t, "recover", "--dir", n.dir, "--truncate-log")
		r := start(t, n.dir)
		r.want("INCR before", "(integer) 2")
		if n == b {
			r.want("GET after", `"1"`)
		}
		if r.field("RAFT INFO", "cluster") == group {
			t.Error("the node still belongs to the old group")
		}
	}
}

// The only copy of a cache's page may be in the damaged part of its log.
func TestRecoverDropsDamagedPage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, flags, then string
		dropped           int
		needsConsent      bool
	}{
		{"evictable", "allkeys-adaptive", "PING", 1, false},
		{"renamed", "allkeys-lru", "RENAME page moved", 1, false},
		{"patched", "allkeys-lru", "APPEND page more", 1, false},
		{"history", "volatile-lru", "DEL page", 0, false},
		{"flushed", "volatile-lru", "FLUSHDB", 0, false},
		{"with a TTL", "volatile-lru", "EXPIRE page 1000", 1, false},
		{"without a TTL", "volatile-lru", "PING", 1, true},
		{"in another database", "allkeys-lru --evict-databases 1,2", "PING", 1, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := start(t, "", strings.Fields("--maxmemory 20mb --durability replicated --maxmemory-policy "+c.flags)...)
			filler := strings.Repeat("x", 5000)
			process.Await(t, "a page stays in the log", func() bool {
				n.ask("SET other " + filler)
				links, _ := filepath.Glob(filepath.Join(n.dir, "data", "*", "*.segment"))
				return len(links) > 0
			})
			n.ask("SET page damage-this"+filler, "SET after "+filler, c.then)
			n.stop()
			segments, _ := filepath.Glob(filepath.Join(n.dir, "raft", "*", "*", "log", "*.raftlog"))
			content, err := os.ReadFile(segments[0])
			must(t, err)
			must(t, os.WriteFile(segments[0], bytes.Replace(content, []byte("damage-this"), []byte("damaged-now"), 1), 0o600))
			args := []string{"recover", "--dir", n.dir, "--truncate-log"}
			if c.needsConsent {
				refused(t, "a value of this cache cannot be recovered", args...)
				args = append(args, "--drop-damaged-keys")
			}
			if said := run(t, args...); !strings.Contains(said, fmt.Sprint("Keys dropped for that: ", c.dropped)) {
				t.Errorf("recover says %s", said)
			}
			r := start(t, n.dir)
			if r.want("EXISTS page moved", "(integer) 0"); c.then != "FLUSHDB" {
				r.want("GET after", strconv.Quote(filler))
			}
			run(t, "backup", "--from", r.Addr, "--out", filepath.Join(t.TempDir(), "backup")) // it reads all rows
		})
	}
}

// The log has been trimmed past the page, and the write that reads it is not in the store's files.
func TestRecoverEndsBeforeAWriteThatReadsADamagedPage(t *testing.T) {
	t.Parallel()
	for policy, write := range map[string]string{"allkeys-lru": "GETEX page EX 1000", "volatile-lru": "APPEND page more"} {
		n := start(t, "", strings.Fields("--maxmemory 200mb --durability replicated --maxmemory-policy "+policy)...)
		filler := strings.Repeat("x", 100_000)
		var links []string
		process.Await(t, "a page stays in the log", func() bool {
			n.ask("SET page damage-this" + filler)
			links, _ = filepath.Glob(filepath.Join(n.dir, "data", "*", "*.segment"))
			return len(links) > 0
		})
		n.ask("SET page damage-this" + filler)
		for i := range 400 {
			n.ask(fmt.Sprint("SET ", i, " ", filler))
		}
		for _, line := range []string{"RAFT SNAPSHOT", "SET before 1", write} {
			n.ask(line)
		}
		n.Kill()
		content, err := os.ReadFile(links[0])
		must(t, err)
		must(t, os.Remove(links[0])) // the log may still have its own link
		must(t, os.WriteFile(links[0], bytes.ReplaceAll(content, []byte("damage-this"), []byte("damaged-now")), 0o600))
		args := []string{"recover", "--dir", n.dir, "--truncate-log"}
		if policy == "volatile-lru" {
			refused(t, "--drop-damaged-keys", args...)
			args = append(args, "--drop-damaged-keys")
		}
		if said := run(t, args...); !strings.Contains(said, "Keys dropped for that: 1") {
			t.Errorf("after %s, recover says %s", write, said)
		}
		r := start(t, n.dir)
		r.want("EXISTS page", "(integer) 0")
		r.want("EXISTS before 0 399", "(integer) 3")
	}
}

// TestRecoverFlushed: the state on disk may be ahead of the commit index in the log on disk, since
// that index is not synced on its own.
func TestRecoverFlushed(t *testing.T) {
	t.Parallel()
	a := start(t, "")
	b := start(t, "", "--join", a.Addr)
	a.eventually("WAIT 1 1", "(integer) 1")
	value := strings.Repeat("x", 1<<20)
	for i := range 5 { // enough for a flush
		a.ask(fmt.Sprintf("SET k%d %s", i, value))
	}
	b.want("STRLEN k4", fmt.Sprintf("(integer) %d", len(value)))
	b.want("MEMORY PURGE", "OK")
	a.Kill()
	b.Kill()
	run(t, "recover", "--dir", b.dir)
	start(t, b.dir).want("STRLEN k4", fmt.Sprintf("(integer) %d", len(value)))
}

// An interrupted tool leaves a directory that the server refuses. The tool can finish its work
// there.
func TestRecoverInterrupted(t *testing.T) {
	t.Parallel()
	n := start(t, "")
	fill(n)
	n.stop()
	if err := os.WriteFile(filepath.Join(n.dir, "UNFINISHED"), []byte("recover\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	refused(t, "interrupted", "--port", "0", "--unixsocket", filepath.Join(n.dir, "s"), "--dir", n.dir)
	if err := os.Rename(filepath.Join(n.dir, "raft"), filepath.Join(n.dir, "raft.before-recover")); err != nil {
		t.Fatal(err)
	}
	run(t, "recover", "--dir", n.dir)
	wantFilled(start(t, n.dir))
}

// Only the entry that was named is left out.
func TestSkipEntry(t *testing.T) {
	t.Parallel()
	n := start(t, "")
	n.ask("SET a 1")
	index := ""
	for adjacent := false; !adjacent; { // the server writes entries of its own, and one of them may come between
		n.ask("DEL b")
		before := n.field("REVISION INFO", "applied-index")
		n.ask("SET b 1")
		index = n.field("REVISION INFO", "applied-index")
		adjacent = index == next(t, before)
	}
	n.ask("SET c 1")
	n.Kill()
	out := run(t, "recover", "--dir", n.dir, "--skip-entry", index)
	if !strings.Contains(out, "Entry "+index+" was left out") {
		t.Errorf("recover says %q", out)
	}
	r := start(t, n.dir)
	r.want("MGET a b c", `["1" (nil) "1"]`)
	r.Kill()
	if err := os.RemoveAll(filepath.Join(n.dir, "raft.before-recover")); err != nil {
		t.Fatal(err)
	}
	refused(t, "is not among the unapplied entries", "recover", "--dir", n.dir, "--skip-entry", "1000000")
}

func next(t *testing.T, index string) string {
	t.Helper()
	n, err := strconv.ParseUint(index, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return strconv.FormatUint(n+1, 10)
}

// TestRecoverNothing: a directory that is not a node's stays unchanged.
func TestRecoverNothing(t *testing.T) {
	t.Parallel()
	other := t.TempDir()
	if err := os.MkdirAll(filepath.Join(other, "data"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(other, "data", "something"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{other, filepath.Join(other, "data")} {
		refused(t, "no node's data", "recover", "--dir", dir)
		refused(t, "no node's data", "backup", "--dir", dir)
	}
	if left, err := os.ReadDir(other); err != nil || len(left) != 1 {
		t.Errorf("there is %v (%v) now", left, err)
	}
	refused(t, "no node's data", "recover", "--dir", t.TempDir())
	refused(t, "give --dir", "recover")
	n := start(t, "")
	refused(t, "in use", "recover", "--dir", n.dir)
}
