package backup

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	bucket   = flag.String("bucket", "", "s3:// URL for TestRestoresAfterFailovers instead of a folder; `make s3` starts a server for it")
	kills    = flag.Int("kills", 1, "how many leaders TestRestoresAfterFailovers kills")
	restores = flag.Int("restores", 2, "how many random revisions it restores")
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startWithBackup starts a node that uploads to a new folder.
func startWithBackup(t *testing.T, args ...string) (n *node, folder string) {
	folder = t.TempDir()
	return start(t, "", append([]string{"--backup-url", folder, "--backup-interval", "50ms"}, args...)...), folder
}

func (n *node) backupInfo(name string) string {
	r, _ := n.send("INFO persistence")
	_, rest, _ := strings.Cut(r.Text, "backup_"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

func (n *node) awaitBackupInfo(name string, accepts func(value string) bool) {
	n.t.Helper()
	must(n.t, process.Until(startMax, func() error {
		if value := n.backupInfo(name); value == "" || !accepts(value) {
			return fmt.Errorf("backup_%s is %q\n%s", name, value, n.Tail())
		}
		return nil
	}))
}

// awaitBackup returns the current revision as soon as it can be restored.
func (n *node) awaitBackup() string {
	n.t.Helper()
	revision := n.field("REVISION INFO", "current")
	n.awaitBackupInfo("revision", func(v string) bool { return number(v) >= number(revision) })
	n.awaitBackupInfo("last_base_time", func(v string) bool { return v != "0" })
	n.awaitBackupInfo("status", func(v string) bool { return v == "ok" })
	return revision
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// restoreFrom starts a node with what it has restored.
func restoreFrom(t *testing.T, url string, args ...string) *node {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "restored")
	run(t, append([]string{"restore", "--from", url, "--dir", dir}, args...)...)
	return start(t, dir)
}

// nextSecond returns the current second of the node, once that is over.
func (n *node) nextSecond() string {
	now := func() string {
		r, err := n.send("TIME")
		must(n.t, err)
		return r.Elems[0].Text
	}
	second := now()
	must(n.t, process.Until(startMax, func() error {
		if now() == second {
			return errors.New("time stands still")
		}
		return nil
	}))
	return second
}

// TestSecondBeforeFlushAll has the worst case: nothing before FLUSHALL is uploaded yet, and COMPACT
// follows at once.
func TestSecondBeforeFlushAll(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t)
	n.ask("SET old 1", "ACL SETUSER app on nopass +get ~*", "LEASE GRANT 1000000 ID 7", "SET locked 1 LEASE 7")
	n.awaitBackup()
	n.ask("CONFIG SET backup-interval 1h", "SET recent 1", "RPUSH list a b c")
	second := n.nextSecond()
	n.ask("ACL DELUSER app", "FLUSHALL", "SET after 1")
	n.ask("COMPACT "+n.field("REVISION INFO", "current"), "SET last 1", "CONFIG SET backup-interval 50ms")
	n.awaitBackup()
	n.Kill()

	before := restoreFrom(t, folder, "--to-time", second)
	before.want("EXISTS old locked recent list", "(integer) 4")
	before.want("EXISTS after", "(integer) 0")
	before.want("ACL DRYRUN app GET old", "OK")
	before.ask("LEASE REVOKE 7")
	before.want("EXISTS locked", "(integer) 0")
	refused(t, "the backup covers", "restore", "--from", folder, "--dir", t.TempDir(), "--to-time", "2001-09-09T01:46:40Z")
	refused(t, "time zone", "restore", "--from", folder, "--dir", t.TempDir(), "--to-time", "2027-01-08T17:03:11")
	refused(t, "is 2027-01-08T17:03:11Z", "restore", "--from", folder, "--dir", t.TempDir(), "--to-time", "2027-01-08T17:03:12.5Z")

	// The node continues its backup after a restart, and a restored group gets a folder of its own.
	n = start(t, n.dir, "--backup-url", folder, "--backup-interval", "50ms")
	n.awaitBackup()
	group := names(t, folder)
	before.stop()
	start(t, before.dir, "--backup-url", folder, "--backup-interval", "50ms").awaitBackup()
	if out := run(t, "check", folder); strings.Count(out, "bases 1,") != 2 {
		t.Errorf("check shows %s", out)
	}
	refused(t, "choose one with --group", "restore", "--from", folder, "--dir", t.TempDir())
	newest := restoreFrom(t, folder, "--group", group)
	newest.want("EXISTS after last", "(integer) 2")
	newest.want("DBSIZE", "(integer) 2")
	if users := newest.ask("ACL USERS"); strings.Contains(users, "app") {
		t.Errorf("a deleted user is back: %s", users)
	}
}

// TestDefinitionsAreRestored covers what is not a key: some of it is in the base, and some in the
// increments.
func TestDefinitionsAreRestored(t *testing.T) {
	t.Parallel()
	n := start(t, "", "--backup-interval", "50ms", "--enable-protected-configs", "yes")
	define := func(name string) (script string) {
		n.ask("FT.CREATE "+name+" SCHEMA color TAG", "ACL SETUSER "+name+" on >secret +get ~"+name+":*", "HSET "+name+":1 color red")
		n.do("FUNCTION", "LOAD", fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return '%[1]s' end)", name))
		return n.do("SCRIPT", "LOAD", "return '"+name+"'").Text
	}
	scripts := map[string]string{"kept": define("kept"), "dropped": define("dropped")}
	folder := t.TempDir()
	n.ask("CONFIG SET backup-url " + folder)
	base := n.awaitBackup()
	scripts["added"] = define("added")
	n.ask("FT.DROPINDEX dropped", "ACL DELUSER dropped", "FUNCTION DELETE dropped", "SET last 1")
	n.awaitBackup()
	n.Kill()

	check := func(r *node, keys int, absent string, present ...string) {
		for _, name := range present {
			r.eventually("FT.SEARCH "+name+" @color:{red} LIMIT 0 0", fmt.Sprintf("[(integer) %d]", keys))
			r.want("FCALL "+name+" 0", strconv.Quote(name))
			r.want("EVALSHA "+scripts[name]+" 0", strconv.Quote(name))
			r.ask("AUTH "+name+" secret", "GET "+name+":2")
		}
		for _, command := range []string{"FT.INFO " + absent, "FCALL " + absent + " 0", "AUTH " + absent + " secret"} {
			if reply, err := r.try(command); err == nil {
				t.Errorf("%s = %s, want an error", command, reply)
			}
		}
	}
	check(restoreFrom(t, folder, "--to-revision", base), 2, "added", "kept", "dropped")
	check(restoreFrom(t, folder), 3, "dropped", "kept", "added")
}

func TestFolderThatIsGone(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t)
	outage := func(commands ...string) {
		must(t, os.Rename(folder, folder+".away"))
		n.ask("INCR writes")
		n.awaitBackupInfo("status", func(v string) bool { return v == "err" })
		if alarms := n.ask("RAFT ALARM LIST"); !strings.Contains(alarms, "BACKUP") {
			t.Errorf("the alarms are %s", alarms)
		}
		n.ask("INCR writes")
		for _, command := range commands {
			n.ask(strings.ReplaceAll(command, "$", n.field("REVISION INFO", "current")))
		}
		if len(commands) > 0 { // an upload that began before them must fail first
			n.awaitBackupInfo("gaps", func(v string) bool { return v == "1" })
		}
		must(t, os.Rename(folder+".away", folder))
	}
	n.ask("SET a 1")
	n.awaitBackup()
	outage()
	beforeGap := n.awaitBackup()
	run(t, "check", folder)

	outage("COMPACT $")
	n.ask("INCR writes")
	n.awaitBackup()
	refused(t, "GAP: changes are missing between", "check", folder)
	refused(t, "changes are missing between", "restore", "--from", folder, "--dir", t.TempDir(), "--to-revision",
		strconv.Itoa(number(beforeGap)+1))
	restoreFrom(t, folder).want("GET writes", `"5"`)
	n.Kill()

	increments, _ := filepath.Glob(folder + "/*/changes/*-r" + beforeGap + "_*")
	must(t, os.Truncate(increments[0], 100))
	refused(t, "DAMAGED: ", "check", folder)
	dir := filepath.Join(t.TempDir(), "new")
	refused(t, filepath.Base(increments[0]), "restore", "--from", folder, "--dir", dir, "--to-revision", beforeGap)
	if _, err := os.Stat(dir); err == nil {
		t.Error("a failed restore has left its directory")
	}
}

func TestRetention(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t, "--backup-base-interval", "100ms", "--backup-retention", "200ms")
	n.ask("SET a 1")
	first := n.awaitBackup()
	must(t, process.Until(startMax, func() error {
		n.ask("INCR writes")
		if old, _ := filepath.Glob(folder + "/*/*/*-r" + first + "*"); slices.ContainsFunc(old, func(name string) bool {
			return strings.HasSuffix(name, "-r"+first) && !strings.Contains(name, "/expired/")
		}) {
			return fmt.Errorf("%v have not expired", old)
		}
		return nil
	}))
	want := n.ask("GET writes")
	n.awaitBackup()
	n.Kill()
	restoreFrom(t, folder).want("GET writes", want)
}

func TestURLWithCredentials(t *testing.T) {
	t.Parallel()
	const url = "s3://key:SECRET@bucket?endpoint=http://127.0.0.1:1"
	n := start(t, "", "--enable-protected-configs", "yes", "--slowlog-log-slower-than", "0")
	_, setErr := n.try("CONFIG SET backup-url " + url)
	_, startErr := tool("--dir", t.TempDir(), "--port", "0", "--backup-url", url)
	_, restoreErr := tool("restore", "--list", "--from", url)
	for _, err := range []error{setErr, startErr, restoreErr} {
		if text := fmt.Sprint(err); !strings.Contains(text, "must not contain credentials") || strings.Count(text, "SECRET") != 1 {
			t.Errorf("want a refusal, and the secret only where this test quotes its command: %v", err)
		}
	}
	if text := n.ask("SLOWLOG GET") + n.ask("CONFIG GET backup-*") + n.Tail(); strings.Contains(text, "SECRET") {
		t.Errorf("the node shows the secret: %s", text)
	}
}

// mixedWrites are commands for all types. # is replaced by a small random number.
var mixedWrites = []string{
	"SET s# v#", "SET t# v EX 100000", "INCR n#", "DEL s# h# l#", "HSET h# f# v# g# w", "HDEL h# f#", "RPUSH l# a# b# c#", "LPOP l#",
	"SADD e# m# m#", "SPOP e#", "ZINCRBY z# # m#", "XADD x# * f v#", "XTRIM x# MAXLEN 5", "XGROUP CREATE x# g 0 MKSTREAM",
	"XREADGROUP GROUP g c STREAMS x# >", "SETRANGE long# #000 v#", "SETBIT long# #000# 1", "PFADD p# a# b#", "RENAME h# h#",
	"COPY l# l# REPLACE",
	"MOVE z# 1", `JSON.SET j# $ {"a":[#]}`, "JSON.ARRAPPEND j# $.a #", "BF.ADD b# m#",
	"SUNIONSTORE e# e# e#", "GEOADD g# 1# 2# m#", "HEXPIRE h# 10000# FIELDS 1 g#",
	"VADD u# VALUES 2 # 1 m# SETATTR #", "VREM u# m#",
}

// writeMixed sends a pipeline. Error replies, such as those for missing keys, do not matter.
func writeMixed(t *testing.T, address string, rng *rand.Rand, count int) {
	c := wire.MustDial(t, address)
	defer c.Close()
	for range count {
		line := mixedWrites[rng.IntN(len(mixedWrites))]
		if n := rng.IntN(1000); n < 3 {
			line = []string{"FLUSHDB", "SWAPDB 0 1", "FLUSHALL"}[n]
		}
		c.Append(strings.Fields(strings.Map(func(r rune) rune {
			if r == '#' {
				return '1' + rng.Int32N(9)
			}
			return r
		}, line))...)
	}
	must(t, c.Flush())
	for range count {
		_, err := c.Read()
		must(t, err)
	}
}

// contentAt describes all keys at a revision.
func contentAt(t *testing.T, address, revision string) (lines []string) {
	c := wire.MustDial(t, address)
	defer c.Close()
	do := func(args ...string) wire.Reply {
		r, err := c.Do(args...)
		must(t, errors.Join(err, r.Err()))
		return r
	}
	for _, db := range []string{"0", "1"} {
		do("SELECT", db)
		for _, key := range do("AT", revision, "KEYS", "*").Elems {
			lines = append(lines, fmt.Sprintf("%s %s %q %s %s", db, key.Text, do("AT", revision, "DUMP", key.Text).Text,
				do("AT", revision, "PEXPIRETIME", key.Text), do("AT", revision, "REVISION", "KEY", key.Text)))
		}
	}
	slices.Sort(lines)
	return lines
}

// TestRestoresAfterFailovers kills leaders while they upload. Restores to random revisions must
// equal what AT shows for them.
func TestRestoresAfterFailovers(t *testing.T) {
	t.Parallel()
	url := *bucket
	if url == "" {
		url = t.TempDir()
	}
	rig := cluster.MustForm(t, program, 3, "--backup-url", url, "--backup-interval", "20ms",
		"--backup-base-interval", "2s", "--large-request-changes", "4")
	seed := seeding.Or(rand.Uint64())
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	leader := func() (*cluster.Node, *node) {
		l, err := rig.Leader()
		must(t, err)
		return l, &node{l.Srv, t, l.Dir}
	}
	// Only the leader reports the state of the backup, and it may change at any time.
	awaitBackup := func() (n *node, revision int) {
		_, n = leader()
		revision = number(n.field("REVISION INFO", "current"))
		must(t, process.Until(startMax, func() error {
			_, n = leader()
			if number(n.backupInfo("revision")) < revision || number(n.backupInfo("last_base_time")) == 0 ||
				n.backupInfo("status") != "ok" {
				return fmt.Errorf("revision %d is not in the backup\n%s", revision, n.Tail())
			}
			return nil
		}))
		return n, revision
	}
	_, first := awaitBackup()
	for round := 0; ; round++ {
		l, n := leader()
		for range 20 {
			writeMixed(t, n.Addr, rng, 40)
		}
		if round == *kills {
			break
		}
		l.Kill()
		leader()
		must(t, l.Start())
	}
	n, last := awaitBackup()
	t.Log(run(t, "check", url))
	for range *restores {
		revision := strconv.Itoa(first + 1 + rng.IntN(last-first))
		r := restoreFrom(t, url, "--to-revision", revision)
		got, want := contentAt(t, r.Addr, revision), contentAt(t, n.Addr, revision)
		if current := r.field("REVISION INFO", "current"); !slices.Equal(got, want) || number(current) < number(revision) {
			t.Errorf("revision %s is restored as %s with\n%.2000v\nwant\n%.2000v", revision, current, got, want)
		}
		r.Kill()
	}
}
