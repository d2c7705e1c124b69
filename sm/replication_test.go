package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// newReplicaGroupRig is a machine with the commands of clients, at the newest semantics.
func newReplicaGroupRig(t *testing.T) *rig {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	r.do(fmt.Sprintf(" SEMANTICS %d", keyspace.SemanticsNewest))
	return r
}

// step runs a line: a command, or "run from to | command | command" for a request from the source.
func (r *rig) step(line string) string {
	var run, from, to uint64
	if _, err := fmt.Sscanf(line, "%d %d %d", &run, &from, &to); err != nil {
		return r.do(line)
	}
	var ops []MultiCommand
	for _, c := range strings.Split(line, " | ")[1:] {
		ops = append(ops, MultiCommand{DB: 1, Args: words(c)})
	}
	b := &batch{}
	b.add(AppendFromSource(nil, run, from, to, 1, ops), LocalOp{})
	return r.run(b)[0]
}

// TestReplication checks that a request changes nothing if it is duplicated, delayed or preceded by
// a gap.
func TestReplication(t *testing.T) {
	r := newReplicaGroupRig(t)
	for _, step := range []struct{ line, reply string }{
		{"SET k v", "+OK"},
		{" FOLLOW BEGIN redis:6379", "-ERR this group has data of its own"},
		{"DEL k", ":1"},
		{" FOLLOW BEGIN redis:6379", "+OK"},
		{"SET k v", "-READONLY You can't write against a read only replica."},
		{"EVAL return(redis.call('set','k','v')) 0", "-READONLY You can't write"},
		{"GET k", "$-1"},
		{"PUBLISH c m", ":0"},
		{"0 0 0 | INCR n", "-OVERTAKEN"},
		{" FOLLOW RUN", ":2"},
		{" FOLLOW COPY 1", "-OVERTAKEN"},
		{" FOLLOW COPY 2", "+OK"},
		{"GET n", "-LOADING"},
		{"EVAL return(redis.call('get','n')) 0", "-LOADING"},
		{"2 0 1 | SET n 1", "+OK"},
		{"2 0 1 | SET n 1", "-OVERTAKEN"},
		{"2 2 3 | SET n 3", "-OVERTAKEN"},
		{" FOLLOW COPIED 2 0 abc 100 1", "-OVERTAKEN"}, // something was lost
		{" FOLLOW COPIED 2 1 abc 100 1", "+OK"},
		{"2 100 131 | INCR n", "+OK"},
		{"2 100 131 | INCR n", "-OVERTAKEN"},
		{"2 160 190 | INCR n", "-OVERTAKEN"},
		{" FOLLOW RUN", ":3"},
		{"2 131 160 | INCR n", "-OVERTAKEN"},
		{"3 131 160 | INCR n | INCR n", "+OK"},
		{"3 160 170", "+OK"},
		{"3 170 180 | INCR n | LPUSH n x", `-ERR "LPUSH" of the key "n": WRONGTYPE`},
		{"3 170 180 | INCR n", "+OK"},
		{" FOLLOW HISTORY 3 def", "+OK"},
		{" FOLLOW BEGIN other:1", "+OK"},
		{"3 180 181 | INCR n", "-OVERTAKEN"},
		{" FOLLOW END", "+OK"},
		{"4 180 181 | INCR n", "-OVERTAKEN"},
		{"SET k v", "+OK"},
	} {
		if got := r.step(step.line); !strings.HasPrefix(got, step.reply) {
			t.Errorf("%s = %s, want %s", step.line, got, step.reply)
		}
	}
	want := ReplicationSource{
		Phase: ReplicationEnded, Address: "other:1", LeaderRunNumber: 5, ReplicationID: "def", ReplicationOffset: 180, SelectedDB: 1,
	}
	r.reopen()
	if got := r.m.ReplicationSource(); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	r.m.RLock()
	defer r.m.RUnlock()
	view := r.m.View(1, 0, true)
	if it, ok := view.Lookup([]byte("n")); !ok || string(view.Value(it)) != "5" {
		t.Errorf("n is %q, want 5", view.Value(it))
	}
}

// TestReplicaKeepsExpiredKeys checks that the source decides when a key is deleted. Readers do not
// see it after its deadline.
func TestReplicaKeepsExpiredKeys(t *testing.T) {
	r := newReplicaGroupRig(t)
	r.do(" FOLLOW BEGIN redis:6379")
	r.do(" FOLLOW RUN")
	r.do(" FOLLOW COPY 2")
	r.do(" FOLLOW COPIED 2 0 abc 0 1")
	r.expect(r.step("2 0 1 | SET n 5 PXAT 1 | SET m 5 PX 1000 | HSET h f 5 | HPEXPIREAT h 1 FIELDS 1 f | RPUSH l a | PEXPIREAT l 1"),
		"+OK|")
	r.now += 5000
	r.expect(r.step("2 1 2 | INCR n | INCR m | HINCRBY h f 1 | RPUSH l b"), "+OK|")
	r.do(" FOLLOW END")
	r.m.RLock()
	defer r.m.RUnlock()
	view := r.m.View(1, 0, true)
	for _, key := range []string{"n", "m", "h", "l"} {
		if _, ok := view.Lookup([]byte(key)); ok {
			t.Errorf("%s is there though its time is over", key)
		}
	}
	at, err := r.m.At(1, r.revision())
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"n", "m"} {
		if it, ok := at.Lookup([]byte(key)); !ok || string(at.Value(it)) != "6" {
			t.Errorf("%s became %q, want 6", key, at.Value(it))
		}
	}
}

// TestEndDuringCopy checks that a partial copy of another server's data is removed.
func TestEndDuringCopy(t *testing.T) {
	r := newReplicaGroupRig(t)
	for _, line := range []string{
		" FOLLOW BEGIN redis:6379", " FOLLOW COPY 1", "1 0 1 | SET n 1", " FOLLOW END", " FOLLOW BEGIN redis:6379",
	} {
		if got := r.step(line); !strings.HasPrefix(got, "+OK") { // only an empty group may begin
			t.Fatalf("%s = %q", line, got)
		}
	}
}

// TestBackupOfReplicaGroup: the restored group takes writes. Half a copy is not restored.
func TestBackupOfReplicaGroup(t *testing.T) {
	r := newReplicaGroupRig(t)
	for _, line := range []string{" FOLLOW BEGIN redis:6379", " FOLLOW COPY 1", "1 0 1 | SET n 1"} {
		r.step(line)
	}
	half := r.m.ReplicationSource()
	if err := clearSource(map[string][]byte{sourceName: half.append(nil)}); err == nil {
		t.Error("half a copy can be restored")
	}
	r.step(" FOLLOW COPIED 1 1 abc 100 1")
	to := restored(t, &replicaRig{m: r.m}, r.m.Space().Store.Revision(), 0)
	if !r.m.IsReplica() || to.m.IsReplica() {
		t.Errorf("the group is at %+v, and its backup at %+v", r.m.ReplicationSource(), to.m.ReplicationSource())
	}
}
