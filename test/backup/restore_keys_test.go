package backup

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// backUp returns the file of a new backup.
func (n *node) backUp() string {
	file := filepath.Join(n.t.TempDir(), "backup")
	run(n.t, "backup", "--from", n.Addr, "--out", file)
	return file
}

// addLargeList adds a list of 6 MB, which a restore sends in pieces.
func (n *node) addLargeList(key string) {
	n.do("EVAL", "for i = 1, 600 do redis.call('RPUSH', KEYS[1], i .. string.rep('x', 10000)) end", "1", key)
}

func wantOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	if out := run(t, args...); !strings.Contains(out, want) {
		t.Errorf("redoubt %s prints %q, want %q in it", strings.Join(args, " "), out, want)
	}
}

func TestRestoreKeysOfAllTypes(t *testing.T) {
	t.Parallel()
	n := start(t, "")
	n.ask("SET string 1 PXAT 9999999999999", "RPUSH list a b", "SADD set a", "ZADD zset 1 a", "HSET hash title Emma gone 1 later 2",
		"HPEXPIREAT hash 9999999999999 FIELDS 1 later", "XADD stream 1-1 f v", "XGROUP CREATE stream g 0", "JSON.SET json $ [1]",
		"BF.ADD bloom a", "VADD vectors VALUES 2 1 0 a", "SET changed old", "FT.CREATE books SCHEMA title TEXT",
		"FT.ALIASADD library books", "ACL SETUSER ada on")
	n.addLargeList("large")
	n.ask("PEXPIREAT large 9999999999999")
	n.addLargeList("large-changed")
	n.addLargeList("large-lasting")
	n.ask("SET short 1 PX 900", "HPEXPIRE hash 900 FIELDS 1 gone")
	file := n.backUp()
	expired := "1 had expired"
	if n.ask("EXISTS short") == "(integer) 0" { // the backup may lack it
		expired = ""
	}
	n.ask("FLUSHALL", "ACL DELUSER ada", "SET changed new", "SET large-changed new", "SET short new")
	restore := []string{"restore", "--from", file, "--to", n.Addr}

	wantOutput(t, "It would restore 11 keys; kept 2 that exist; "+expired, append(restore, "--dry-run")...)
	n.want("DBSIZE", "(integer) 3")
	wantOutput(t, "Restored 11 keys; kept 2 that exist; "+expired, restore...)
	for command, reply := range map[string]string{
		"DBSIZE": "(integer) 14", "GET changed": `"new"`, "GET large-changed": `"new"`, "ACL GETUSER ada": "(nil)",
		"PEXPIRETIME string": "(integer) 9999999999999", "PEXPIRETIME large": "(integer) 9999999999999",
		"TTL large-lasting": "(integer) -1", "XGROUP DESTROY stream g": "(integer) 1",
		"LLEN large": "(integer) 600", "LINDEX list 1": `"b"`, "SCARD set": "(integer) 1", "ZCARD zset": "(integer) 1",
		"HLEN hash": "(integer) 2", "HPEXPIRETIME hash FIELDS 1 later": "[(integer) 9999999999999]",
		"JSON.GET json": `"[1]"`, "BF.EXISTS bloom a": "(integer) 1", "VCARD vectors": "(integer) 1",
		"FT.SEARCH library Emma NOCONTENT": `[(integer) 1 "hash"]`,
	} {
		n.want(command, reply)
	}
	wantOutput(t, "Restored 0 keys; kept 13", restore...)
	wantOutput(t, "Restored 13 keys; kept 0", append(restore, "--replace")...)
	n.want("GET changed", `"old"`)
	n.want("LLEN large-changed", "(integer) 600")
	n.want("GET short", `"new"`) // an expired key deletes nothing
	n.want("DBSIZE", "(integer) 14")
}

func TestRestoreChosenKeys(t *testing.T) {
	t.Parallel()
	url := t.TempDir()
	n := start(t, "", "--backup-url", url, "--backup-interval", "50ms")
	n.ask("MSET user:1 a other b", "SELECT 2", "MSET user:2 c user* d other e")
	n.awaitBackup()
	n.nextSecond()
	second := n.nextSecond()
	n.nextSecond()
	n.ask("FLUSHALL")
	n.awaitBackup()
	wantOutput(t, "Restored 1 keys", "restore", "--from", url, "--to-time", second, "--to", n.Addr, "--db", "2", "--prefix", "user:")
	n.want("DBSIZE", "(integer) 0")
	if got := n.ask("SELECT 2", "KEYS *"); got != `["user:2"]` {
		t.Errorf("database 2 has %s", got)
	}
}

func TestRestoreKeysIntoCluster(t *testing.T) {
	t.Parallel()
	one, two := start(t, ""), start(t, "")
	one.ask("MSET a 1 b 2") // the slots are 15495 and 3300
	one.addLargeList("x}{b}")
	run(t, "add-shards", "--from", one.Addr, two.Addr)
	must(t, process.Until(startMax, func() error { return one.checkShardsRest(2) }))
	folder := filepath.Join(t.TempDir(), "all")
	run(t, "backup", "--from", one.Addr, "--all", "--out", folder)
	one.ask("FLUSHALL")
	two.ask("FLUSHALL")
	wantOutput(t, "Restored 3 keys", "restore", "--from", folder, "--to", two.Addr)
	one.want("GET a", `"1"`)
	one.want("GET b", `"2"`)
	one.want("LLEN x}{b}", "(integer) 600")
}

func TestRestoreIntoCacheReportsEvictions(t *testing.T) {
	t.Parallel()
	n := start(t, "")
	n.do("EVAL", "for i = 1, 200 do redis.call('SET', i, string.rep('x', 100000)) end", "0")
	cache := start(t, "", "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru")
	wantOutput(t, "The cache has evicted", "restore", "--from", n.backUp(), "--to", cache.Addr)
}

func TestRestoreKeysRefusals(t *testing.T) {
	t.Parallel()
	n := start(t, "")
	n.ask("MSET allowed 1 denied 2", "SAVE", "SELECT 9", "SET far 3")
	file := n.backUp()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, listener.Close())
	target := start(t, "", "--databases", "4")
	target.ask("ACL SETUSER limited on >word ~allowed +@all")
	restore := []string{"restore", "--from", file, "--to", target.Addr}

	refused(t, "connection refused", "restore", "--from", file, "--to", listener.Addr().String())
	refused(t, "WRONGPASS", append(restore, "--user", "limited", "--pass", "wrong")...)
	refused(t, `Not copied: "denied" in database 0: NOPERM`, append(restore, "--user", "limited", "--pass", "word", "--db", "0")...)
	refused(t, "SELECT 9: ERR DB index is out of range", append(restore, "--db", "9")...)
	target.want("KEYS *", `["allowed"]`)
	target.ask("CONFIG SET maxmemory 1")
	process.Await(t, "writes are refused", func() bool {
		_, err := target.try("SET allowed 1")
		return err != nil
	})
	refused(t, "OOM command not allowed when used memory > 'maxmemory'.; 0 keys are restored", restore...)
	refused(t, "need --to", "restore", "--from", file, "--dir", t.TempDir(), "--db", "1")
	refused(t, "redoubt restore reads", "import", "--from", file, "--to", target.Addr)
	refused(t, "redoubt import reads", "restore", "--from", filepath.Join(n.dir, "dump.rdb"), "--to", target.Addr)
}

// A paused group holds the tool at its first write, with the backup in its temporary folder.
func TestInterruptedRestoreLeavesNoFiles(t *testing.T) {
	t.Parallel()
	n, temporary := start(t, ""), t.TempDir()
	n.ask("SET k v")
	file := n.backUp()
	n.ask("DEL k", "CLIENT PAUSE 600000 WRITE")
	restore := func() *exec.Cmd {
		cmd := exec.Command(program, "restore", "--from", file, "--to", n.Addr)
		cmd.Env = append(os.Environ(), "TMPDIR="+temporary)
		return cmd
	}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		cmd := restore()
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		var firstWord string
		if _, err := fmt.Fscan(out, &firstWord); err != nil || firstWord != "Copying" {
			t.Errorf("the tool prints %q, %v", firstWord, err)
		}
		must(t, cmd.Process.Signal(signal))
		if err := cmd.Wait(); err == nil || (names(t, temporary) == "") != (signal == syscall.SIGINT) {
			t.Errorf("after %v, the result is %v, and the files are %q", signal, err, names(t, temporary))
		}
	}
	n.ask("CLIENT UNPAUSE")
	if out, err := restore().CombinedOutput(); err != nil || names(t, temporary) != "" {
		t.Errorf("the last run: %v, %s; the files are %q", err, out, names(t, temporary))
	}
	n.want("GET k", `"v"`)
}
