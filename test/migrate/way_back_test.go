package migrate

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const plainRedis = "redis-server --port {port} --dir {dir}"

// sharedDir is a directory on which Redis and Redoubt run in turn, with the same settings.
type sharedDir struct {
	t       *testing.T
	redoubt string // the command line
	dir     string
	port    int
	flags   []string
}

func newSharedDir(t *testing.T, flags ...string) *sharedDir {
	need.Program(t, "redis-server")
	t.Parallel()
	return &sharedDir{t, process.MustResolve(t, "redoubt") + " --keep-redis-files yes --ballast-size 0",
		t.TempDir(), process.MustPort(t), flags}
}

func (d *sharedDir) start(command string) (*process.Server, *talk.Client) {
	d.t.Helper()
	s := process.MustStart(d.t, command, d.port, d.dir, d.flags...)
	return s, talk.Dial(d.t, s.Addr)
}

// refusal returns the output of a Redoubt that must not start.
func (d *sharedDir) refusal() string {
	d.t.Helper()
	s, err := process.Launch(d.redoubt, d.port, d.dir, d.flags...)
	must(d.t, err)
	defer s.Kill()
	if err := s.WaitReady(waitMax); err == nil {
		d.t.Fatalf("the node has started:\n%s", s.Tail())
	}
	return s.Tail()
}

// runAdvice runs the last command that a pattern finds in a log.
func (d *sharedDir) runAdvice(log, pattern string) {
	d.t.Helper()
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(log, -1)
	if found == nil {
		d.t.Fatalf("no %q in the log:\n%s", pattern, log)
	}
	must(d.t, exec.Command("sh", "-ec", found[len(found)-1][1]).Run())
}

func (d *sharedDir) isSaving() bool {
	temps, _ := filepath.Glob(filepath.Join(d.dir, "*.unfinished"))
	return len(temps) > 0
}

// killDuringSave freezes the process again and again, until it finds a save under way.
func (d *sharedDir) killDuringSave(s *process.Server, c *talk.Client) {
	c.Match("SETRANGE padding 20000000 x", ".*")
	process.Await(d.t, "a save is interrupted", func() bool {
		must(d.t, syscall.Kill(s.Pid, syscall.SIGCONT))
		c.Match("BGSAVE", ".*", "PING", ".*")
		must(d.t, syscall.Kill(s.Pid, syscall.SIGSTOP))
		return d.isSaving()
	})
	s.Kill()
}

// TestThereAndBack goes from Redis to Redoubt, to Redis, and to Redoubt. No server may serve older
// data than the save points allow, unless it says so and names a command that helps.
func TestThereAndBack(t *testing.T) {
	for _, files := range []struct{ name, save, appendOnly string }{
		{"dump", "1 1", "no"}, {"log", "", "yes"}, {"both", "1 1", "yes"}, {"neither", "", "no"},
	} {
		for _, end := range []string{"stop", "kill", "kill during a save"} {
			t.Run(files.name+"/"+end, func(t *testing.T) {
				newSharedDir(t, "--save", files.save, "--appendonly", files.appendOnly).thereAndBack(files.name, end)
			})
		}
	}
}

func (d *sharedDir) thereAndBack(files, end string) {
	t := d.t
	s, c := d.start(plainRedis)
	c.Want("RPUSH trail redis", "(integer) 1")
	must(t, s.Stop(waitMax))

	s, c = d.start(d.redoubt)
	c.Match("RPUSH trail saved", ".*")
	d.awaitSave(c, files)
	c.Match("RPUSH trail last", ".*")
	allowed := "<redis saved( last)?>"
	switch end {
	case "stop":
		must(t, s.Stop(waitMax))
		allowed = "<redis saved last>"
	case "kill":
		s.Kill()
	default:
		d.killDuringSave(s, c)
	}
	own := "<redis saved last>"
	if files == "neither" {
		allowed, own = "<>", "<saved last>"
		if end == "kill during a save" { // an earlier BGSAVE may have completed
			allowed = "<(saved last)?>"
		}
	}

	s, c = d.start(plainRedis)
	c.Match("LRANGE trail 0 -1", allowed, "RPUSH trail back", ".*")
	must(t, s.Stop(waitMax))

	if files != "neither" && end == "stop" {
		d.runAdvice(d.refusal(), `To serve Redis' files: +(.*)`)
	} else {
		if files != "neither" {
			d.runAdvice(d.refusal(), `To keep this node's data: +(.*)`)
		}
		s, c = d.start(d.redoubt)
		c.Match("LRANGE trail 0 -1", own)
		if files == "neither" {
			return
		}
		must(t, s.Stop(waitMax))
		if d.isSaving() {
			t.Error("the temporary file is still there")
		}
		_, c = d.start(plainRedis)
		c.Match("LRANGE trail 0 -1", own)
		return
	}
	_, c = d.start(d.redoubt)
	c.Match("LRANGE trail 0 -1", strings.TrimSuffix(allowed, ">")+" back>")
}

func (d *sharedDir) awaitSave(c *talk.Client, files string) {
	switch files {
	case "dump", "both":
		process.Await(d.t, "a save point has passed", func() bool { return c.Field("persistence", "rdb_changes_since_last_save") == 0 })
	case "log": // the default points are too far away
		c.Contains("BGREWRITEAOF", "started")
		process.Await(d.t, "the log is written", func() bool { return c.Field("persistence", "aof_rewrites") == 1 })
	}
}

// TestShutdownSavesBeforeItReturns kills the node as soon as the client's connection is closed.
func TestShutdownSavesBeforeItReturns(t *testing.T) {
	for _, c := range []struct {
		command, save, appendOnly string
		keys                      int
	}{
		{"SHUTDOWN", "3600 1", "no", 1}, {"SHUTDOWN NOSAVE", "3600 1", "no", 0}, {"SHUTDOWN SAVE", "", "no", 1},
		{"SHUTDOWN NOSAVE", "", "yes", 1},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			d := newSharedDir(t, "--save", c.save, "--appendonly", c.appendOnly)
			s, client := d.start(d.redoubt)
			client.Match("SETRANGE k 20000000 x", ".*")
			if reply, err := client.Do(strings.Fields(c.command)...); err == nil {
				t.Fatalf("%s = %s", c.command, reply)
			}
			s.Kill()
			_, client = d.start(plainRedis)
			client.Want("DBSIZE", fmt.Sprint("(integer) ", c.keys))
		})
	}
}

func TestDamageNamesTheDump(t *testing.T) {
	d := newSharedDir(t)
	s, c := d.start(d.redoubt)
	c.Want("SET k v", "OK")
	must(t, s.Stop(waitMax))
	must(t, exec.Command("sh", "-ec", `for f in $(find "$0/raft" -type f); do echo x >"$f"; done`, d.dir).Run())
	d.runAdvice(d.refusal(), "dump.rdb.*run `(.*)` and start again")
	_, c = d.start(d.redoubt)
	c.Want("GET k", `"v"`)
}

func TestDumpThatDoesNotFitRefusesNoWrite(t *testing.T) {
	d := newSharedDir(t, "--save", "")
	var disk syscall.Statfs_t
	must(t, syscall.Statfs(d.dir, &disk))
	s, c := d.start(d.redoubt)
	c.Contains("CONFIG GET durability", "replicated")
	c.Match("SET k old", ".?OK", "SAVE", ".?OK")
	c.Match(`EVAL "local t = {} for i = 1, 4000 do t[i] = redis.sha1hex(i) end t = table.concat(t) `+
		`for i = 1, 50 do redis.call('SET', i, t) end return 1" 0`, ".?1")
	c.Want(fmt.Sprintf(`CONFIG SET save "1 1" free-space-reserve %d`, int64(disk.Bavail)*int64(disk.Bsize)/3*2), "OK")
	process.Await(t, "the failure is reported", func() bool { return strings.Contains(c.Run("RAFT INFO"), "last save has failed") })
	c.Contains("INFO persistence", "rdb_last_bgsave_status:err", "aof_last_bgrewrite_status:ok")
	c.Want("CONFIG SET appendonly yes", "OK")
	process.Await(t, "the AOF fails", func() bool { return strings.Contains(c.Run("INFO persistence"), "aof_last_bgrewrite_status:err") })
	c.Want("CONFIG SET appendonly no", "OK")
	c.Contains("INFO persistence", "aof_last_bgrewrite_status:ok")
	c.Want("SET k new", "OK")
	c.Want("CONFIG SET free-space-reserve 1000000gb", "OK") // the last save needs less than a save point
	if err := s.Stop(waitMax); err == nil || !strings.Contains(s.Tail(), "were not saved") {
		t.Errorf("the stop reports %v:\n%s", err, s.Tail())
	}
	_, c = d.start(plainRedis)
	c.Want("DBSIZE", "(integer) 0")
}

func TestRequestedDumpIsCompressedWhereverValuesRepeat(t *testing.T) {
	for _, request := range []string{"SAVE", "SHUTDOWN SAVE"} {
		t.Run(request, func(t *testing.T) {
			d := newSharedDir(t, "--save", "")
			s, c := d.start(d.redoubt)
			token := make([]byte, 2250)
			_, _ = rand.NewChaCha8([32]byte{}).Read(token) // never fails
			value := strings.Repeat(base64.RawURLEncoding.EncodeToString(token), 20)
			c.Want("SET k "+value, "OK")
			_, _ = wire.MustDial(t, s.Addr).Do(strings.Fields(request)...) // SHUTDOWN has no reply
			dump, err := os.ReadFile(filepath.Join(d.dir, "dump.rdb"))
			if err != nil || len(dump) > len(value)/2 {
				t.Errorf("the dump of %d bytes has %d bytes, %v", len(value), len(dump), err)
			}
		})
	}
}

func TestPersistenceBringsTheFsyncBack(t *testing.T) {
	d := newSharedDir(t, "--save", "")
	_, c := d.start(d.redoubt)
	process.Await(t, "syncs are deferred", func() bool { return c.Run("SET k v") == "OK" && c.Field("persistence", "syncs_deferred") == 1 })
	c.Match("CONFIG SET appendonly yes", ".?OK", "SET k v", ".?OK")
	c.Contains("INFO persistence", "syncs_deferred:0")
	process.Await(t, "the directive shows it", func() bool { return strings.Contains(c.Run("CONFIG GET durability"), "fsync") })
}

func TestDumpNamesWhatItLacks(t *testing.T) {
	d := newSharedDir(t)
	_, c := d.start(d.redoubt)
	c.Match("JSON.SET j $ 1", ".?OK", "HSET h f v", ".?1", "HEXPIRE h 9999 FIELDS 1 f", ".*")
	c.Match("VADD v VALUES 2 1 2 a", ".?1", "FT.CREATE i SCHEMA n NUMERIC", ".?OK", "SAVE", ".?OK")
	process.Await(t, "status names it", func() bool { return strings.Contains(c.Run("RAFT INFO"), "vector sets and the search indexes") })
	c.Contains("RAFT INFO", "Redis 7.4", "those modules")
}

// A stop saves only if something has changed, so no kind of change may go unnoticed.
func TestEachKindOfChangeIsSaved(t *testing.T) {
	d := newSharedDir(t)
	for _, step := range [][3]string{
		{"SET cold " + strings.Repeat("x", 300), "DBSIZE", ".?1"},
		{"XADD s 1 f v", "GET cold", "x{300}"}, // a restart leaves such a string on disk
		{"XGROUP CREATE s g 0", "XINFO GROUPS s", ".*name g.*"},
		{"XREADGROUP GROUP g c STREAMS s >", "XPENDING s g", "<.?1 .*"},
		{"EXPIREAT s 9000000000", "EXPIRETIME s", ".?9000000000"},
		{`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() return 7 end)"`, "FCALL f 0", ".?7"},
		{"SWAPDB 0 1", "DBSIZE", ".?0"},
		{"FLUSHALL", "INFO keyspace", `# Keyspace\s*`},
	} {
		s, c := d.start(d.redoubt)
		c.Match(step[0], ".*")
		must(t, s.Stop(waitMax))
		s, c = d.start(plainRedis)
		c.Match(step[1], step[2])
		s.Kill()
	}
}

func TestReplicaWithoutDataKeepsTheDump(t *testing.T) {
	d := newSharedDir(t)
	s, c := d.start(plainRedis)
	c.Want("SET k v", "OK")
	must(t, s.Stop(waitMax))
	s, _ = d.start(fmt.Sprint(d.redoubt, " --replicaof 127.0.0.1 ", process.MustPort(t)))
	must(t, s.Stop(waitMax))
	_, c = d.start(plainRedis)
	c.Want("GET k", `"v"`)
}

func TestWithoutTheDirectiveTheNodeOnlyWarns(t *testing.T) {
	d := newSharedDir(t, "--save", "1 1")
	s, _ := d.start(plainRedis)
	must(t, s.Stop(waitMax))
	s, c := d.start(d.redoubt + " --keep-redis-files no")
	c.Want("SET k v", "OK")
	c.Contains("RAFT INFO", "dump.rdb", "is not kept current")
	must(t, s.Stop(waitMax))
	_, c = d.start(plainRedis)
	c.Want("DBSIZE", "(integer) 0")
}

func TestFilesStayCurrentByDefault(t *testing.T) {
	for _, flags := range []string{"", "--save 3600 1", "--appendonly yes"} {
		t.Run(flags, func(t *testing.T) {
			d := newSharedDir(t, strings.Fields(flags)...)
			d.redoubt = strings.Replace(d.redoubt, " --keep-redis-files yes", "", 1)
			if flags == "" { // only the import turns the directive on
				s, _ := d.start(plainRedis)
				must(t, s.Stop(waitMax))
			}
			for _, count := range []string{"(integer) 1", "(integer) 2"} {
				s, c := d.start(d.redoubt)
				c.Want("INCR starts", count)
				must(t, s.Stop(waitMax))
			}
			_, c := d.start(plainRedis)
			c.Want("GET starts", `"2"`)
		})
	}
}

// Release 0.12.0 has left no record of an import, but it has left the file.
func TestImportOfEarlierReleaseCounts(t *testing.T) {
	t.Run("dump", func(t *testing.T) { checkEarlierImport(t, plainRedis, "PING") })
	t.Run("append-only file and a later dump", func(t *testing.T) { checkEarlierImport(t, plainRedis+" --appendonly yes", "SAVE") })
}

func checkEarlierImport(t *testing.T, redis, command string) {
	d := newSharedDir(t)
	d.redoubt = strings.Replace(d.redoubt, " --keep-redis-files yes", "", 1)
	s, _ := d.start(redis)
	must(t, s.Stop(waitMax))
	s, c := d.start(d.redoubt + " --keep-redis-files no")
	c.Run(command)
	must(t, s.Stop(waitMax))
	later := time.Now().Add(time.Minute)
	must(t, os.Chtimes(filepath.Join(d.dir, "dump.rdb"), later, later))
	must(t, os.Remove(filepath.Join(d.dir, "REDIS-FILES.imported")))
	for _, count := range []string{"(integer) 1", "(integer) 2"} {
		s, c := d.start(d.redoubt)
		c.Want("INCR starts", count)
		must(t, s.Stop(waitMax))
	}
	_, c = d.start(redis)
	c.Want("GET starts", `"2"`)
}

func TestAdviceForDumpNamesTheAppendOnlyFile(t *testing.T) {
	d := newSharedDir(t, "--appendonly", "yes", "--save", "3600", "1")
	s, c := d.start(d.redoubt)
	c.Match("SET k backup", ".?OK", "SAVE", ".?OK")
	dump := filepath.Join(d.dir, "dump.rdb")
	backup, err := os.ReadFile(dump)
	must(t, err)
	c.Match("SET k later", ".?OK")
	must(t, s.Stop(waitMax))
	must(t, os.WriteFile(dump, backup, 0o600))
	_, c = d.start(d.redoubt)
	c.Contains("RAFT INFO", "does not serve", "appendonlydir", "outranks")
}

func TestImportedDumpKeepsTheFsync(t *testing.T) {
	d := newSharedDir(t, "--save", "")
	s, c := d.start(plainRedis)
	c.Want("SAVE", "OK")
	s.Kill()
	_, c = d.start(strings.Replace(d.redoubt, " --keep-redis-files yes", "", 1))
	c.Match("CONFIG GET keep-redis-files", ".*yes>", "CONFIG GET durability", ".*fsync>")
}

func TestVolumeWithoutARecordStarts(t *testing.T) {
	d := newSharedDir(t, "--save", "3600 1")
	s, c := d.start(d.redoubt + " --keep-redis-files no")
	c.Match("SET k old", ".?OK", "SAVE", ".?OK", "SET k new", ".?OK")
	s.Kill()
	for range 2 {
		s, c = d.start(d.redoubt)
		c.Want("GET k", `"new"`)
		s.Kill()
	}
	_, c = d.start(d.redoubt)
	c.Want("SAVE", "OK")
	if aside, _ := filepath.Glob(filepath.Join(d.dir, "redis-files-*", "dump.rdb")); len(aside) != 1 {
		t.Errorf("the dumps that are set aside: %q", aside)
	}
}

func TestRemovedArgumentsAreForgotten(t *testing.T) {
	d := newSharedDir(t)
	s, c := d.start(d.redoubt + " --databases 32 --maxmemory-policy allkeys-lru")
	c.Match("SELECT 20", ".?OK", "SET k v", ".?OK")
	must(t, s.Stop(waitMax))
	_, c = d.start(d.redoubt)
	c.Match("CONFIG GET maxmemory-policy", ".*noeviction>", "SELECT 20", ".?OK", "GET k", "v") // databases that are in use stay
}

func TestMemberOfAGroupSavesAtItsStop(t *testing.T) {
	d := newSharedDir(t)
	leader := process.MustServe(t, "redoubt", "--ballast-size", "0")
	s, c := d.start(d.redoubt + " --join-as learner --join " + leader.Addr)
	c.Want("SET k v", "OK")
	must(t, s.Stop(waitMax))
	s, c = d.start(plainRedis)
	c.Want("SET k other GET", `"v"`)
	must(t, s.Stop(waitMax))
	_, c = d.start(d.redoubt)
	c.Want("GET k", `"v"`)
	c.Contains("RAFT INFO", "does not serve", "redoubt import --to")
}
