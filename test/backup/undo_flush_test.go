package backup

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// listedFlushes returns what restore --list says of each flush, and the revision that undoes it.
func listedFlushes(t *testing.T, args ...string) (flushes, revisions []string) {
	list := run(t, append([]string{"restore", "--list", "--from"}, args...)...)
	for _, m := range regexp.MustCompile(`(?m)^  (.*) at .*; undo with --to-revision (\d+);`).FindAllStringSubmatch(list, -1) {
		flushes, revisions = append(flushes, m[1]), append(revisions, m[2])
	}
	return flushes, revisions
}

func TestListShowsEveryFlush(t *testing.T) {
	t.Parallel()
	recipient, key := newKey(t)
	n, folder := startWithBackup(t, "--backup-recipients", recipient)
	n.ask("ACL SETUSER secret-team on >word ~* +@all", "SET first 1")
	n.awaitBackup()
	const login = "AUTH secret-team word"
	n.ask(login, "SELECT 2", "SET last-write 1", "FLUSHDB", "FLUSHDB")
	n.ask(login, "SWAPDB 4 0")
	n.ask("CLIENT SETNAME job", "MULTI", "SELECT 3", "SET k 1", "FLUSHDB", "SET k 2", "SWAPDB 3 1", "EXEC")
	n.ask(login, "EVAL redis.call('FLUSHALL') 0")
	n.ask("COMPACT " + strings.TrimPrefix(n.ask("REVISION"), "(integer) "))
	const routine = 120
	n.ask(slices.Repeat([]string{"SET k 1", "FLUSHDB"}, routine)...)
	n.awaitBackup()

	got, revisions := listedFlushes(t, folder, "--identity-file", key)
	want := append([]string{
		`Flush of database 2 by "secret-team"`, `Swap of databases 0 4 by "secret-team"`, `Flush of database 3 by "job"`,
		`Swap of databases 1 3 by "job"`, `Flush of databases 1 4 by "secret-team"`,
	}, slices.Repeat([]string{`Flush of database 0 by "127.0.0.1"`}, routine)...)
	if !slices.Equal(got, want) {
		t.Fatalf("the flushes are\n%s", strings.Join(got, "\n"))
	}
	wantOutput(t, "Restored 1 keys",
		"restore", "--from", folder, "--identity-file", key, "--to-revision", revisions[0], "--to", n.Addr, "--db", "2")
	if got := n.ask("SELECT 2", "KEYS *"); got != `["last-write"]` {
		t.Errorf("database 2 has %s", got)
	}

	wantOutput(t, "and perhaps more (the backup is encrypted", "restore", "--list", "--from", folder)
	must(t, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); strings.Contains(path+string(content), "secret-team") {
			t.Errorf("%s shows the name of a user", path)
		}
		return nil
	}))
}

func TestUndoFlushInEachShard(t *testing.T) {
	t.Parallel()
	one, folder := startWithBackup(t)
	two := start(t, "", "--backup-url", folder, "--backup-interval", "50ms")
	run(t, "add-shards", "--from", one.Addr, two.Addr)
	must(t, process.Until(startMax, func() error { return one.checkShardsRest(2) }))
	one.ask("SET a 1", "SET b 2") // the slots are 15495 and 3300
	one.awaitBackup()
	two.awaitBackup()
	one.ask("CLIENT SETNAME job", "FLUSHALL")
	two.ask("CLIENT SETNAME job", "FLUSHALL")
	one.awaitBackup()
	two.awaitBackup()
	for _, group := range strings.Fields(names(t, folder)) {
		flushes, revisions := listedFlushes(t, folder, "--group", group)
		if !slices.Equal(flushes, []string{`Flush of database 0 by "job"`}) {
			t.Fatalf("group %s lists %q", group, flushes)
		}
		wantOutput(t, "Restored 1 keys", "restore", "--from", folder, "--group", group, "--to-revision", revisions[0], "--to", one.Addr)
	}
	one.want("GET a", `"1"`)
	one.want("GET b", `"2"`)
}

func TestExistingKeysAreNamedAndRestoredElsewhere(t *testing.T) {
	t.Parallel()
	n, odd := start(t, ""), "line\nbreak \"\xff\x00"+strings.Repeat("x", 200)
	n.ask("RPUSH queue old", "SET lost 1", "FT.CREATE books SCHEMA title TEXT", "SELECT 1", "SET other 1")
	n.do("SET", odd, "old")
	n.addLargeList("large")
	restore := []string{"restore", "--from", n.backUp(), "--to", n.Addr}
	n.ask("FLUSHDB", "RPUSH queue new", "SET large new")
	n.do("SET", odd, "new")

	out := run(t, append(restore, "--list-kept", "--dry-run")...)
	named := regexp.MustCompile(`(?m)^Kept .*$`).FindAllString(out, -1)
	want := []string{
		`Kept in database 0: "large"`, `Kept in database 0: "line\nbreak \"\xff\x00` + strings.Repeat("x", 200) + `"`,
		`Kept in database 0: "queue"`, `Kept in database 1: "other"`,
	}
	if slices.Sort(named); !slices.Equal(named, want) {
		t.Errorf("the tool prints\n%s", out)
	}

	refused(t, "--into-db needs --db", append(restore, "--into-db", "5")...)
	refused(t, "DB index is out of range", append(restore, "--db", "0", "--into-db", "100000")...)
	spare := append(restore, "--db", "0", "--into-db", "5")
	wantOutput(t, "Restored 4 keys; kept 0", spare...)
	wantOutput(t, `Kept in database 5: "large"`, append(spare, "--list-kept")...)
	for command, reply := range map[string]string{"LRANGE queue 0 -1": `["old"]`, "LLEN large": "(integer) 600", "DBSIZE": "(integer) 4"} {
		if got := n.ask("SELECT 5", command); got != reply {
			t.Errorf("%s = %s, want %s", command, got, reply)
		}
	}
	n.want("LRANGE queue 0 -1", `["new"]`)
	n.want("DBSIZE", "(integer) 3")
	n.want("FT._LIST", "[]")
}
