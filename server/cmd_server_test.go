package server

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestConfigSet(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("CONFIG SET maxclients 1000 slowlog-max-len 3", "OK")
	c.Want("CONFIG GET maxclients", "1) \"maxclients\"\n2) \"1000\"")
	c.Want("CONFIG SET history-max-changes 5", "OK")
	c.Contains("CONFIG SET dir /elsewhere", "argument 'dir') - can't set protected config")
	c.Contains("CONFIG SET timeout 5 io-threads 2", "(possibly related to argument 'io-threads')")
	c.Want("CONFIG SET write-timeout 1234", "OK")
	c.Want("CONFIG GET timeout", "1) \"timeout\"\n2) \"0\"")
	_, port, _ := strings.Cut(n.addr(), ":")
	c.Want("CONFIG SET port "+port, "OK") // it is that already
	c.Want(fmt.Sprint("CONFIG SET protected-mode no port ", process.MustPort(t)),
		"(error) ERR CONFIG SET failed (possibly related to argument 'port') - this directive "+
			"is read when the server starts; change the configuration file and restart")
	c.Want("CONFIG SET requirepass secret", "OK")
	w := n.dial(t)
	w.Send("PING")
	w.Expect("- NOAUTH Authentication required.")
	w.Send("EXEC") // Redis reports the outcome of the transaction only in the reply to EXEC
	w.Expect("- EXECABORT Transaction discarded because of: NOAUTH Authentication required.")
}

func TestConfigRewrite(t *testing.T) {
	file := filepath.Join(t.TempDir(), "redis.conf")
	if err := os.WriteFile(file, []byte("timeout 7\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNode(t, file).dial(t)
	c.Want("CONFIG SET timeout 9", "OK")
	c.Want("CONFIG REWRITE", "OK")
	b, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(b), "timeout 9\n") {
		t.Errorf("after CONFIG REWRITE: %s, %v", b, err)
	}
	c.Contains("INFO server", "config_file:"+file)
}

func TestSlowlog(t *testing.T) {
	c := startNode(t, "--slowlog-log-slower-than", "-1", "--slowlog-max-len", "4").dial(t)
	c.Want("CLIENT SETNAME me", "OK")
	c.Want("CONFIG SET slowlog-log-slower-than 0", "OK")
	c.Want("SET key "+strings.Repeat("A", 129), "OK")
	c.Contains("MGET 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33", "33) (nil)")
	c.Want("CONFIG SET masterauth secret requirepass \"\"", "OK")
	c.Want("CONFIG SET slowlog-log-slower-than -1", "OK")
	got := c.Run("SLOWLOG GET -1")
	for _, want := range []string{
		`"masterauth"\s+4\) "\(redacted\)"\s+5\) "requirepass"\s+6\) "\(redacted\)"`,
		`31\) "30"\s+32\) "... \(3 more arguments\)"`,
		`1\) "SET"\s+2\) "key"\s+3\) "A{128}... \(1 more bytes\)"`,
		`5\) "127.0.0.1:\d+"\s+6\) "me"`,
	} {
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("SLOWLOG GET = %s, want %s", got, want)
		}
	}
	c.Want("SLOWLOG LEN", "(integer) 4")
	c.Want("CONFIG SET slowlog-max-len 2 slowlog-log-slower-than 50000", "OK")
	c.Want("DEBUG SLEEP 0.06", "OK")
	c.Contains("SLOWLOG GET 1", "1) \"DEBUG\"\n      2) \"SLEEP\"\n      3) \"0.06\"")
	c.Want("SLOWLOG LEN", "(integer) 2")
	c.Want("SLOWLOG RESET", "OK")
	c.Want("SLOWLOG LEN", "(integer) 0")
}

func TestSaveAndDigest(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("DEBUG POPULATE 2500 k 10", "OK")
	c.Want("GET k:1", "\"value:1\\x00\\x00\\x00\"")
	c.Want("DBSIZE", "(integer) 2500")
	full := c.Run("DEBUG DIGEST")
	for _, line := range []string{"SAVE", "DEBUG RELOAD", "DEBUG LOADAOF"} {
		c.Want(line, "OK")
	}
	c.Want("DEBUG DIGEST", full)
	c.Contains("INFO persistence", "rdb_saves:3\r\n", "rdb_last_bgsave_status:ok")
	c.Want("BGSAVE", "Background saving started")
	c.Want("FLUSHALL", "OK")
	c.Want("DEBUG DIGEST", strings.Repeat("0", 40))
	c.Want("SET a 1", "OK")
	one := c.Run("DEBUG DIGEST")
	c.Want("SET a 2", "OK")
	if c.Run("DEBUG DIGEST") == one {
		t.Error("another value has the same digest")
	}
	c.Want("SET a 1", "OK")
	c.Want("DEBUG DIGEST", one)
	c.Want("EXPIRE a 100", "(integer) 1")
	if c.Run("DEBUG DIGEST") == one {
		t.Error("a key with a deadline has the digest of one without")
	}
	c.Want("MOVE a 1", "(integer) 1")
	if c.Run("DEBUG DIGEST") == one {
		t.Error("another database has the same digest")
	}
}

// TestRewriteIsNoSave: a backup job that waits for LASTSAVE copies dbfilename then, which
// BGREWRITEAOF does not write.
func TestRewriteIsNoSave(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	c.Want("SAVE", "OK")
	c.Want("SET a 1", "OK")
	c.Want("BGREWRITEAOF", "Background append only file rewriting started")
	process.Await(t, "the log is shortened", func() bool { return c.Field("persistence", "aof_rewrites") == 1 })
	c.Contains("INFO persistence", "rdb_changes_since_last_save:1\r\n", "rdb_saves:1\r\n")
}

func TestDigestOfElements(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	seen := map[string]string{}
	for _, lines := range []string{
		"SADD k a b", "SADD k 1 2 3", "RPUSH k a b", "RPUSH k b a", "HSET k a b", "HSET k a c", "HSET k b a", "ZADD k 1 a", "ZADD k 2 a",
		"ZADD k 1 b", "HSET k ab c", "HSET k a bc", "HSET k 0 a 1 b", "SET k a", "SET k b", "SET j a", "SET k a EX 1000", "SET k aexpires",
	} {
		c.Run("FLUSHALL")
		c.Run(lines)
		is := c.Run("DEBUG DIGEST")
		if other := seen[is]; other != "" {
			t.Errorf("%s has the digest of %s", lines, other)
		}
		seen[is] = lines
	}
	for _, lines := range [][2][]string{
		{{"SADD k a b c"}, {"SADD k c", "SADD k b", "SADD k a"}},
		{{"RPUSH k a b c"}, {"LPUSH k b a", "RPUSH k c"}},
		{{"ZADD k 2 a 1 b"}, {"ZADD k 1 b", "ZADD k 3 a", "ZINCRBY k -1 a"}},
	} {
		var got [2]string
		for i, some := range lines {
			c.Run("DEL k")
			for _, line := range some {
				c.Run(line)
			}
			got[i] = c.Run("DEBUG DIGEST-VALUE k")
		}
		if got[0] != got[1] {
			t.Errorf("%q and %q have the digests %q", lines[0], lines[1], got)
		}
	}
}

// TestMemoryUsageInScripts: a script may store the reply, so it must not depend on the node's other
// keys or on which values are cold.
func TestMemoryUsageInScripts(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	long := strings.Repeat("x", 5000)
	c.Want("SET string "+long, "OK")
	c.Want("HSET hash a "+long+" b "+long, "(integer) 2")
	c.Want("RPUSH list a b c d e f g h", "(integer) 8")
	check := func() {
		t.Helper()
		for key, want := range map[string]string{"string": "5070", "hash": "10102", "list": "204"} {
			c.Want(`EVAL "return redis.call('MEMORY', 'USAGE', KEYS[1])" 1 `+key, "(integer) "+want)
		}
	}
	check()
	c.Want(`EVAL "for i = 1, 500 do redis.call('SET', i, i) end" 0`, "(nil)")
	c.Want("CONFIG SET maxmemory 1", "OK")
	process.Await(t, "the values are offloaded", func() bool {
		_, data := n.memory.used()
		return data.OffloadableBytes == 0 && data.ColdBytes > 0
	})
	check()
}

func TestMemory(t *testing.T) {
	c := startNode(t).dial(t)
	c.Want("SET a 12345", "OK")
	c.Want("MEMORY USAGE a SAMPLES 0", "(integer) 95")
	c.Contains("MEMORY STATS", "\"keys.count\"\n", "\"dataset.bytes\"")
	c.Contains("MEMORY DOCTOR", " node")
	c.Contains("MEMORY MALLOC-STATS", "store: records", "named: ")
	before := c.Field("memory", "used_memory_dataset")
	c.Want("SET big "+strings.Repeat("x", 5000), "OK")
	if after := c.Field("memory", "used_memory_dataset"); after < before+5000 {
		t.Errorf("used_memory_dataset %d, then %d", before, after)
	}
}

func TestRole(t *testing.T) {
	c := startNode(t).dial(t)
	c.Contains("ROLE", "1) \"master\"\n2) (integer) ", "3) (empty array)")
	c.Want("SET k v", "OK")
	c.Contains("REPLICAOF localhost 1", "ERR this group has data of its own")
	c.Want("WAIT 3 10000", "(integer) 0")
	c.Want("WAITAOF 1 3 10000", "1) (integer) 1\n2) (integer) 0")
	c.Want("WAITAOF 0 0 0", "1) (integer) 1\n2) (integer) 0")
	c.Want("WAITAOF 2 0 0", "(error) ERR value is out of range, value must between 0 and 1")
	c.Want("WAITAOF x 0 0", "(error) ERR value is not an integer or out of range")
	c.Want("WAITAOF 1 -1 0", "(error) ERR value is out of range, must be positive")
	c.Want("WAITAOF 1 x 0", "(error) ERR value is out of range, must be positive")
	c.Want("WAITAOF 1 0 x", "(error) ERR timeout is not an integer or out of range")
	c.Want("WAITAOF 1 0 -1", "(error) ERR timeout is negative")
	c.Want("WAITAOF 1 0", "(error) ERR wrong number of arguments for 'waitaof' command")
	c.Contains("TIME", "1) \"1")
	c.Contains("LOLWUT", "Redoubt ver. test")
}

func TestRenamedCommands(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--rename-command", "GET", "FETCH", "--rename-command", "APPEND", "", "--rename-command", "INCR", "MORE").dial(t)
	c.Want("MORE n", "(integer) 1") // the log knows it as INCR
	c.Want("MULTI", "OK")
	c.Want("MORE n", "QUEUED")
	c.Want("EXEC", "1) (integer) 2")
	c.Want("SET a 1", "OK")
	c.Want("FETCH a", "\"1\"")
	c.Contains("GET a", "ERR unknown command 'GET'")
	c.Want("COMMAND INFO get append", "1) (nil)\n2) (nil)")
	c.Contains("COMMAND INFO fetch", "\"fetch\"")
	c.Want("COMMAND GETKEYS FETCH a", "1) \"a\"")
}
