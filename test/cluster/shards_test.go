package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
	"github.com/redoubt-db/redoubt/test/wire"
)

// In these tests the key a has the slot 15495, b has 3300, and c has 7365.

// twoShards returns two shards of one node each. The second has the slot of b.
func twoShards(t *testing.T, args ...string) (r *rig, one, two *Node) {
	r = newRig(t, args...)
	one, two = r.add(), r.add()
	r.must(errors.Join(one.Start(), two.Start()))
	r.expect(one, "OK", "MSET", "a", "1", "b", "2")
	r.refused(two, "has data", "RAFT", "SHARD", "ADD", one.Addr())
	r.expect(one, "OK", "RAFT", "SHARD", "ADD", two.Addr())
	r.moveTo(two, "3300")
	return r, one, two
}

func (r *rig) moveTo(n *Node, slots string) {
	r.t.Helper()
	r.expect(n, "OK", "RAFT", "SHARD", "MOVE", slots, n.Addr())
	r.must(n.AwaitShards(2))
}

// dialogue is a connection whose replies are matched against regular expressions.
type dialogue struct{ *talk.Wire }

func (r *rig) dialogue(n *Node) dialogue { return dialogue{talk.DialWire(r.t, n.Addr())} }

// says takes commands and their replies in turn. An empty command only reads, and an empty reply
// only sends. A ^ stands for a blank in a word.
func (d dialogue) says(lines ...string) {
	d.T.Helper()
	for pair := lines; len(pair) > 0; pair = pair[2:] {
		if pair[0] != "" {
			d.Send(strings.Split(strings.NewReplacer(" ", "\x00", "^", " ").Replace(pair[0]), "\x00")...)
		}
		if pair[1] == "" {
			continue
		}
		reply, err := d.Read()
		if got := flat(reply); err != nil || !regexp.MustCompile("(?s)^"+pair[1]+"$").MatchString(got) {
			d.T.Fatalf("%s = %s, %v; want %s", pair[0], got, err, pair[1])
		}
	}
}

func flat(r wire.Reply) string {
	var words []string
	for _, e := range r.Elems {
		words = append(words, flat(e))
	}
	switch {
	case r.Nil:
		return "nil"
	case r.Kind == ':':
		return strconv.FormatInt(r.Int, 10)
	case r.Kind == '*':
		return "<" + strings.Join(words, " ") + ">"
	}
	return r.Text
}

func (r *rig) untilBlocked(n *Node, count string) {
	talk.Until(r.t, count+" clients are blocked", func() bool {
		reply, _ := n.Do("INFO", "clients")
		return strings.Contains(reply.Text, "blocked_clients:"+count)
	})
}

func TestShardsRedirect(t *testing.T) {
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	c, d, movedB := r.dialogue(one), r.dialogue(two), "MOVED 3300 "+two.Addr()
	c.says("GET a", "1", "GET b", movedB, "DEL b", movedB, "AT 1 GET b", movedB, "WATCH b", movedB, "MGET a c", "CROSSSLOT.*", "KEYS *",
		"<a>",
		"MULTI", "OK", "GET a", "QUEUED", "GET c", "QUEUED", "EXEC", "CROSSSLOT.*", "MULTI", "OK", "GET b", movedB, "EXEC", "EXECABORT.*",
		"CLUSTER NODES", ".*myself,master.* 0-3299 3301-16383\n.* master .* 3300\n", "CLUSTER INFO", ".*slots_ok:16384.*cluster_size:2.*",
		"CLUSTER SLOTS", "<<0 3299 .*<3300 3300 <127.0.0.1 "+strconv.Itoa(two.Port)+" .*<3301 16383 .*", "CLUSTER MEET ::1 1",
		"ERR .*RAFT SHARD.*",
		"XRANGE __changes__ - +", `<<1-0 [^>]*>> <1-1 [^>]*>> <\d-0 <op gone db 0 slots 3300>>>`, "RAFT SHARD MOVE 16384 x",
		"ERR slots are.*", "RAFT SHARD ALONE", "ERR .*other shards.*")
	d.says("INCR b", "3", "XREVRANGE __changes__ + -", `<<\d{9}-0 <op set db 0 key b value 3>> <\d{9}-0 <op come db 0 slots 3300>>>`,
		"XRANGE __changes+keys__@3__:x - +", `<<\d{9}-0 <op come db 0 slots 3300>>>`, "CLUSTER SLOT-STATS SLOTSRANGE 0 9000",
		"<<3300 <key-count 1>>>")

	blocked, listener, movedC := r.dialogue(one), r.dialogue(one), "MOVED 7365 "+two.Addr()
	blocked.says("BLPOP c 0", "")
	listener.says("SUBSCRIBE news", ".*", "SSUBSCRIBE c", ".*")
	d.says("PUBLISH news 1", "0", "EVAL redis.call('PUBLISH','news',2) 0", "nil")
	listener.says("", "<message news 1>", "", "<message news 2>")
	c.says("MULTI", "OK", "SET c 1", "QUEUED")
	r.untilBlocked(one, "1")
	r.moveTo(two, "7365")
	blocked.says("", movedC)
	listener.says("", "<sunsubscribe c 0>")
	c.says("EXEC", movedC)

	two.Kill()
	r.must(two.Start())
	c.says("RAFT SHARD REMOVE "+one.Addr(), "ERR the first shard.*", "RAFT SHARD REMOVE "+two.Addr()+" FORCE", "ERR .*answers.*",
		"RAFT SHARD REMOVE "+two.Addr(), "OK")
	r.must(errors.Join(one.AwaitShards(1), two.AwaitShards(1)))
	r.dialogue(two).says("SET b 9", "MOVED 3300 "+one.Addr(), "RAFT SHARD ALONE", "OK", "DBSIZE", "0", "GET b", "nil")
	c.says("RAFT SHARD ALONE", "OK", "MGET a b", "<1 3>")
}

func TestShardsHaveInCommon(t *testing.T) {
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	c, d := r.dialogue(one), r.dialogue(two)
	load := "FUNCTION LOAD #!lua^name=lib\nredis.register_function('f',function()return^7^end)"
	d.says(load, "lib", "FCALL f 1 b", "7", "ACL SETUSER ada on >pw ~* +get", "OK", "CONFIG SET hash-max-listpack-entries 1", "OK",
		"CONFIG SET requirepass secret", "OK")
	c.says(load, "lib", load+"^", "ERR .*already exists", "FCALL f 1 a", "7", "HSET {a}h a 1 b 2", "2", "OBJECT ENCODING {a}h", "hashtable",
		"FUNCTION DELETE lib", "OK", "FUNCTION DELETE lib", "OK")
	r.dialogue(one).says("GET b", "NOAUTH.*", "AUTH ada pw", "OK", "GET a", "1", "SET b 1", "NOPERM.*", "RAFT SHARD-CALL AS {}", "NOPERM.*")
	two.Kill()
	c.says("ACL DELUSER ada", "1")
	r.must(two.Launch())
	talk.Until(t, "the second shard has caught up", func() bool {
		reply, _ := two.Do("AUTH", "ada", "pw")
		ready, _ := two.Do("AUTH", "secret")
		return strings.HasPrefix(reply.Text, "WRONGPASS") && ready.Text == "OK"
	})
	loading := r.dialogue(two) // AUTH works before the node is ready
	loading.says("AUTH secret", "OK")
	talk.Until(t, "it is ready", func() bool {
		reply, _ := loading.Do("GET", "b")
		return reply.Text == "2"
	})
	one.Kill()
	r.dialogue(two).says("AUTH secret", "OK", "INCR b", "3", "FCALL f 1 b", "ERR Function not found", "ACL SETUSER bob",
		"ERR CLUSTERDOWN.*")
}

func TestShardsForward(t *testing.T) {
	r, one, two := twoShards(t)
	c, d := r.dialogue(one), r.dialogue(two)
	c.says("GET a", "1", "INCR b", "3", "MGET a b", "CROSSSLOT.*", "DBSIZE", "2", "KEYS *", "<a b>", "RANDOMKEY", "[ab]",
		"SCAN 0", "<4398046511104 <a>>", "SCAN 4398046511104", "<0 <b>>", "SELECT 1", "OK", "GET b", "nil", "SELECT 0", "OK",
		"SCRIPT LOAD return^1", "e0e1f9.*", "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 b", "1",
		"WATCH b", "OK", "MULTI", "OK", "INCR b", "QUEUED", "EXEC", "<4>",
		"WATCH b", "OK", "INCR b", "5", "MULTI", "OK", "INCR b", "QUEUED", "EXEC", "nil",
		"WATCH b", "OK", "INCR b", "6", "UNWATCH", "OK", "MULTI", "OK", "INCR b", "QUEUED", "EXEC", "<7>", "WATCH b", "OK")
	blocked, gone := r.dialogue(one), r.dialogue(one)
	gone.says("BLPOP {b}l 0", "")
	blocked.says("BLPOP {b}l 0", "")
	r.untilBlocked(two, "2")
	gone.Close()
	r.untilBlocked(two, "1")

	const pipelined = 200
	for range pipelined {
		d.says("INCR {b}n", "")
	}
	r.moveTo(one, "3300")
	for i := range pipelined {
		d.says("", strconv.Itoa(i+1))
	}
	d.says("RPUSH {b}l x", "1")
	blocked.says("", "<{b}l x>")
	c.says("MULTI", "OK", "INCR b", "QUEUED", "EXEC", "nil", "ACL SETUSER ada on nopass ~b +@all", "OK")
	d.says("AUTH ada x", "OK", "GET a", "NOPERM.*", "EVAL return^redis.call('GET','{b}n') 1 b", "ERR .*can't access.*", "FLUSHALL", "OK",
		"GET b", "nil")
}

func TestShardIsRestored(t *testing.T) {
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	file, three := filepath.Join(r.Dir, "backup"), r.add()
	r.moveTo(two, "15495")
	r.must(two.Backup(file))
	r.moveTo(one, "3300")
	r.moveTo(two, "7365")
	r.must(three.Restore(file))
	r.must(three.Start())
	c := r.dialogue(three)
	c.says("GET b", "CLUSTERDOWN .*REJOIN.*", "RAFT SHARD REJOIN", "ERR .*still runs.*")
	two.Kill()
	c.says("RAFT SHARD REJOIN", "OK", "GET a", "1", "GET b", "MOVED 3300 "+one.Addr(), "GET c", "CLUSTERDOWN.*", "RAFT SHARD LIST",
		".* lost 7365 .*", "RAFT ALARM LIST", ".*SLOTS.*")
	r.moveTo(three, "7365")
	c.says("GET c", "nil")

	three.Kill()
	r.dialogue(one).says("RAFT SHARD REMOVE "+three.Addr()+" FORCE", "OK", "GET a", "nil", "GET b", "2")
	r.must(three.Start())
	talk.Until(t, "the removed shard serves no more", func() bool {
		reply, _ := three.Do("GET", "a")
		return strings.HasPrefix(reply.Text, "CLUSTERDOWN")
	})
	r.dialogue(three).says("RAFT SHARD ALONE", "OK", "GET a", "1")
}

// TestShardsAndTools: data are imported into a cluster, and all shards are restored at other
// addresses.
func TestShardsAndTools(t *testing.T) {
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	file, folder := filepath.Join(r.Dir, "old.aof"), filepath.Join(r.Dir, "all")
	r.must(os.WriteFile(file, wire.AppendCommand(wire.AppendCommand(nil, "INCR", "a"), "INCR", "b"), 0o600))
	r.must(r.tool("import", "--from", file, "--to", two.Addr()))
	r.must(r.tool("backup", "--all", "--from", two.Addr(), "--out", folder))
	r.must(r.tool("status", "--from", one.Addr()))
	if err := r.tool("backup", "--revision", "1", "--from", one.Addr(), "--out", file+"2"); !strings.Contains(fmt.Sprint(err),
		"newest revision only") {
		t.Errorf("a backup from before a move: %v", err)
	}
	two.Kill()
	if err := r.tool("status", "--from", one.Addr()); !strings.Contains(fmt.Sprint(err), "silent") {
		t.Errorf("status without the second shard: %v", err)
	}
	one.Kill()
	one, two = r.add(), r.add()
	r.must(errors.Join(one.Restore(filepath.Join(folder, "shard-1.backup")), two.Restore(filepath.Join(folder, "shard-2.backup")),
		one.Start(), two.Start()))
	if err := r.tool("status", "--from", one.Addr()); !strings.Contains(fmt.Sprint(err), "this shard was restored") ||
		strings.Contains(fmt.Sprint(err), "Reads and writes work") {
		t.Errorf("status of a restored shard: %v", err)
	}
	r.dialogue(one).says("RAFT SHARD REJOIN", "CLUSTERDOWN.*", "RAFT SHARD REJOIN "+two.Addr(), "OK", "GET a", "2")
	r.dialogue(two).says("RAFT SHARD REJOIN", "OK", "GET b", "3", "GET a", "MOVED 15495 "+one.Addr())
}
