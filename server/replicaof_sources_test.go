package server

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var replicationID = strings.Repeat("a", 40)

// startReplicaOf starts a node that replicates from a new primary.
func startReplicaOf(t *testing.T, options ...string) (p *primary, c *testClient, replicaOf string) {
	p = newPrimary(t)
	host, port, _ := net.SplitHostPort(p.Addr().String())
	c, replicaOf = startNode(t, options...).dial(t), "REPLICAOF "+host+" "+port
	c.Want(replicaOf, "OK")
	return p, c, replicaOf
}

func (r *replicaConn) sendFullCopy(file string) {
	r.send(fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s", replicationID, len(file), file))
}

// awaitAck returns when the replica has acknowledged the stream up to an offset.
func (r *replicaConn) awaitAck(offset int) {
	for r.receive() != fmt.Sprint("REPLCONF ACK ", offset) {
	}
}

// TestAllThatRedisLogs covers each command that Redis rewrites before it logs it, in a file and in
// the replication stream.
func TestAllThatRedisLogs(t *testing.T) {
	t.Parallel()
	log := []byte(aof("PFADD p a b", "PFCOUNT p", "PING", "CLUSTER SETSLOT 1 STABLE", "CLUSTER SYNCSLOTS FINISH", "MULTI", "put renamed 1",
		"EXEC",
		"XADD s 1 a b", "XADD s NOMKSTREAM MAXLEN = 1 LIMIT 5 2 LIMIT 7", "XTRIM s MINID = 2 LIMIT 5", "XIDMPRECORD s p 1 2",
		"XADD once IDMP p 1 1 a b", "XADD once IDMP p 1 * a b", "XADD once IDMP p 1 2 a b"))
	log = wire.AppendCommand(log, "RESTORE-ASKING", "moved", "0", string(new(rdb.Dumper).Append(nil, &rdb.Value{
		Type: rdb.String, String: []byte("2"),
	})))
	log = wire.AppendCommand(log, "FUNCTION", "LOAD", "LUA", "lib", "DESCRIPTION", "text",
		"redis.register_function('f', function() return 3 end)")
	log = append(log, aof("REPLCONF GETACK *")...)

	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "appendonly.aof"), log, 0o600); err != nil {
		t.Fatal(err)
	}
	p, first := newPrimary(t), startNode(t, "--rename-command", "SET", "PUT")
	follower := first.dial(t)
	follower.Want("REPLICAOF "+strings.Replace(p.Addr().String(), ":", " ", 1), "OK")
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy(dump(t))
	r.send(string(log))
	r.awaitAck(len(log))
	follower.Want("REPLICAOF NO ONE", "OK")
	for _, n := range []*groupNode{first, startNode(t, "--dir", dir, "--appendonly", "yes", "--rename-command", "SET", "PUT")} {
		c := n.dial(t)
		for line, want := range map[string]string{
			"PFCOUNT p": "(integer) 2", "MGET renamed moved": `["1" "2"]`, "XADD s IDMP p 1 * a b": `"2-0"`,
			"XRANGE s - +": `[["2-0" ["LIMIT" "7"]]]`, "XLEN once": "(integer) 2", "FCALL f 0": "(integer) 3",
		} {
			if got, err := c.Do(strings.Fields(line)...); err != nil || got.String() != want {
				t.Errorf("%s = %s, %v; want %s", line, got, err, want)
			}
		}
	}
}

// TestStalledCopyCanBeEnded: the group is not locked in when the primary dies during a copy.
func TestStalledCopyCanBeEnded(t *testing.T) {
	t.Parallel()
	p, c, _ := startReplicaOf(t)
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy("REDIS0011")
	process.Await(t, "the copy begins", func() bool { return strings.Contains(c.Run("DBSIZE"), "LOADING") })
	p.Close()
	r.Close()
	process.Await(t, "REPLICAOF NO ONE is taken", func() bool { return c.Run("REPLICAOF NO ONE") == "OK" })
	process.Await(t, "a write is taken", func() bool { return c.Run("SET k v") == "OK" })
}

// TestWaitForCopyIsNoOutage: REPLICALINK goes by LinkDownFor, which the primary's keepalives reset
// until they have led to nothing.
func TestWaitForCopyIsNoOutage(t *testing.T) {
	t.Parallel()
	p, n := newPrimary(t), startNode(t)
	n.dial(t).Want("REPLICAOF "+strings.Replace(p.Addr().String(), ":", " ", 1), "OK")
	downFor := func() time.Duration { return n.importer.State(true).LinkDownFor }
	r := p.expect("PSYNC ? -1")
	process.Await(t, "silence counts", func() bool { return downFor() > time.Second })
	process.Await(t, "a keepalive counts", func() bool {
		r.send("\n")
		return downFor() < time.Second
	})
	for range 2 {
		r.send("\n-ERR BGSAVE failed, replication can't continue\r\n")
		r = p.expect("PSYNC ? -1") // a second later
	}
	if got := downFor(); got < 2*time.Second {
		t.Errorf("after two failed attempts, the link has been down for %v", got)
	}
}

// TestReplicaGroupStoresReadOnlyScripts: clients of a replica use EVALSHA_RO too.
func TestReplicaGroupStoresReadOnlyScripts(t *testing.T) {
	t.Parallel()
	p, c, _ := startReplicaOf(t)
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy(dump(t))
	r.awaitAck(0)
	c.Want(`EVAL_RO "return 1" 0`, "(integer) 1")
	c.Want("EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0", "(integer) 1")
}

// TestFollowKeepsTheDatabase: a primary sends SELECT neither after its copy nor after a
// reconnection.
func TestFollowKeepsTheDatabase(t *testing.T) {
	t.Parallel()
	p, c, _ := startReplicaOf(t)
	var file bytes.Buffer
	if err := rdb.NewWriter(&file, rdb.Version, "repl-stream-db", "2").Close(); err != nil {
		t.Fatal(err)
	}
	first, second := aof("INCR n", "SELECT 3", "INCR n", "REPLCONF GETACK *"), aof("INCR n", "REPLCONF GETACK *")
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy(file.String())
	r.send(first)
	r.awaitAck(len(first))
	r.Close()
	r = p.expect(fmt.Sprint("PSYNC ", replicationID, " ", len(first)+1))
	r.send("+CONTINUE\r\n" + second)
	r.awaitAck(len(first + second))
	for db, want := range []string{"(nil)", "(nil)", `"1"`, `"2"`} {
		c.Want(fmt.Sprint("SELECT ", db), "OK")
		c.Want("GET n", want)
	}
}

// TestCopiesAreNotRepeatedAtOnce: each one costs the primary a fork.
func TestCopiesAreNotRepeatedAtOnce(t *testing.T) {
	t.Parallel()
	p, c, replicaOf := startReplicaOf(t)
	p.expect("PSYNC ? -1").sendFullCopy("REDIS0014\x1c\x01k\x00")
	process.Await(t, "following stops", func() bool { return strings.Contains(c.Run("INFO replication"), "an array of Redis 8.8") })
	process.Await(t, "REPLICAOF begins anew", func() bool { return c.Run(replicaOf) == "OK" })
	var lost time.Time
	for range 2 {
		r := p.expect("PSYNC ? -1")
		r.sendFullCopy("REDIS0011")
		lost = time.Now()
		r.Close()
	}
	if p.expect("PSYNC ? -1"); time.Since(lost) < 4*time.Second {
		t.Errorf("the third copy in a row began after %v", time.Since(lost))
	}
}

func TestSentinelOfTheOldServer(t *testing.T) {
	t.Parallel()
	_, c, replicaOf := startReplicaOf(t, "--replica-priority", "0", "--replica-announced", "no")
	process.Await(t, "the group follows", func() bool { return strings.Contains(c.Run("ROLE"), "slave") })
	c.Contains("INFO replication", "slave_priority:0", "replica_announced:0")
	c.Want("REPLICAOF NO ONE", "OK")
	process.Await(t, "the group has stopped", func() bool { return strings.Contains(c.Run("ROLE"), "master") })
	c.Want("CLIENT SETNAME sentinel-1a2b3c4d-cmd", "OK")
	c.Contains(replicaOf, "no Sentinel turns it back")
	c.Want("CLIENT PAUSE 1800000 WRITE", "OK")
	c.Want("DEL k", "(integer) 0")
	c.Want("CLIENT SETNAME operator", "OK")
	c.Want(replicaOf, "OK")
}
