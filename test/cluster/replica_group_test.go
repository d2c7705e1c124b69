package cluster

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestReplicaGroup has a group replicate from another one through its own restart, the loss of the
// member that it is connected to, and compaction. Then it takes over.
func TestReplicaGroup(t *testing.T) {
	r, other := newRig(t), newRig(t)
	r.must(r.Form(3))
	named, writer, copied := r.Nodes[0], r.Nodes[1], other.add()
	r.must(copied.Start())
	w := r.dial(writer)
	w.Match(`EVAL "for i=1,3000 do redis.call('SET','k'..i,i) redis.call('RPUSH','l',i) end" 0`, "nil", "SET t v EX 1000", "OK", "SET n 0",
		"OK",
		`FUNCTION LOAD "#!lua name=a\nredis.register_function{function_name='f',callback=function() return 7 end,flags={'no-writes'}}"`,
		"a")
	r.expect(copied, "OK", "REPLICAOF", named.Host, strconv.Itoa(named.Port))
	r.untilContains(copied, "master_link_status:up", "INFO", "replication")
	r.dial(copied).Match("DBSIZE", "3003", "LLEN l", "3000", "TTL t", `9\d\d|1000`, "FCALL_RO f 0", "7", "SET n 1", "READONLY.*")

	w.Match("FUNCTION FLUSH", "OK", "SWAPDB 0 1", "OK", "SET a 1", "OK", "FLUSHDB", "OK", "SWAPDB 0 1", "OK", "INCR n", "1")
	r.untilContains(copied, "1", "GET", "n")
	r.untilContains(copied, "<>", "FUNCTION", "LIST")
	copied.Kill()
	w.Match("INCR n", "2")
	r.must(copied.Start())
	r.untilContains(copied, "2", "GET", "n")
	named.Kill()
	w.Match("INCR n", "3")
	r.untilContains(copied, "3", "GET", "n")
	if log := copied.Srv.Tail(); strings.Contains(log, "Copying the data") {
		t.Errorf("all data were copied again:\n%s", log)
	}

	copied.Kill()
	w.Match("DEL l", "1", "INCR n", "4")
	revision, err := writer.Do("REVISION")
	r.must(errors.Join(err, named.Start()))
	w.Match("COMPACT "+talk.Flat(revision), "OK")
	r.must(copied.Start())
	r.untilContains(copied, "slave_repl_offset:"+talk.Flat(revision), "INFO", "replication")
	w.Match("LEASE GRANT 100000 ID 1", "1", "SET n 5 LEASE 1", "OK")
	r.untilContains(copied, "leases are not copied", "INFO", "replication")
	r.dial(copied).Match("REPLICAOF NO ONE", "OK", "DBSIZE", "3002", "INCR n", "5")
}
