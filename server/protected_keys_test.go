package server

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
)

func TestProtectedKeysWarnBeforeWritesFail(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]string{
		"other database": "--maxmemory 16mb --maxmemory-policy allkeys-lru --evict-databases 0",
		"no TTL":         "--maxmemory 16mb --maxmemory-policy volatile-lru",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				n := startNode(t, strings.Fields(options)...)
				c, value := n.dial(t), strings.Repeat("x", 100_000)
				for i := range 200 {
					c.call("SET", strconv.Itoa(i), value, "EX", "9999")
				}
				if share, _ := n.protectedShare(); share != 0 {
					t.Errorf("a cache that is merely full has the protected share %v", share)
				}
				c.Want("SELECT 2", "OK")
				for n.conf.Bytes("maxmemory")*85/100 > n.databaseBytes(2) {
					c.call("RPUSH", "jobs", value)
				}
				process.Await(t, "the warning", func() bool {
					return strings.Contains(c.Run("RAFT INFO"), "Database 2 has the largest part")
				})
				if reason := n.noMemoryReason(); reason != "" {
					t.Errorf("NOMEMORY is raised while writes work: %s", reason)
				}
				process.Await(t, "NOMEMORY", func() bool {
					c.Send("RPUSH", "jobs", value)
					return strings.Contains(c.Next(), "OOM") && strings.Contains(c.Run("RAFT ALARM LIST"), "NOMEMORY")
				})
				c.Want("DEL jobs", "(integer) 1")
				process.Await(t, "both end", func() bool {
					return !strings.Contains(c.Run("RAFT ALARM LIST"), "NOMEMORY") && !strings.Contains(c.Run("RAFT INFO"), "largest part")
				})
			})
		})
	}
}

// Under noeviction long values leave memory, so the largest database may be the wrong one to empty.
func TestWarningOfStoreNamesNoDatabase(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--maxmemory", "4mb").dial(t)
	for batch := 0; !strings.Contains(c.Run("RAFT INFO"), "80 %"); batch++ {
		if batch == 30 {
			process.Await(t, "the warning", func() bool { return strings.Contains(c.Run("RAFT INFO"), "80 %") })
		}
		c.Run(fmt.Sprintf(`EVAL "for i = 1, 2000 do redis.call('SET', '%d:' .. i, 1) end" 0`, batch))
	}
	if info := c.Run("RAFT INFO"); strings.Contains(info, "Database") {
		t.Errorf("RAFT INFO has %s", info)
	}
}

func (srv *Server) databaseBytes(db uint32) int64 {
	for _, size := range srv.admin.DatabaseSizes() {
		if size.Database == db {
			return size.Bytes
		}
	}
	return 0
}

// The size of a database is that of its values, whatever has happened to its keys.
func TestDatabaseSizesFollowKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startNode(t, "--dir", dir)
	c, value := n.dial(t), strings.Repeat("x", 100_000)
	check := func(after string, wantByDB ...int64) {
		t.Helper()
		for db, want := range wantByDB {
			if got := n.databaseBytes(uint32(db)); got < want*100_000 || got > want*130_000 {
				t.Errorf("after %s, database %d has %d bytes, want those of %d values", after, db, got, want)
			}
		}
	}
	for i := range 10 {
		c.call("RPUSH", "list", value)
		c.call("HSET", "hash", fmt.Sprint(i), value)
	}
	c.call("SET", "string", value)
	check("the writes", 21, 0)
	for _, step := range []struct {
		command       string
		first, second int64
	}{
		{"MOVE hash 1", 11, 10}, {"LTRIM list 0 3", 5, 10}, {"RENAME list other", 5, 10}, {"COPY other copy DB 1", 5, 14},
		{"EXPIRE other 9999", 5, 14}, {"SWAPDB 0 1", 14, 5}, {"HDEL hash 1 2", 12, 5}, {"DEL copy", 8, 5},
	} {
		c.call(strings.Fields(step.command)...)
		check(step.command, step.first, step.second)
	}
	n.Close()
	n = startNode(t, "--dir", dir)
	check("a restart", 8, 5)
	c = n.dial(t)
	c.Want("FLUSHDB", "OK")
	check("FLUSHDB", 0, 5)
	c.Contains("INFO databases", "database_1:keys=2,bytes=")
}
