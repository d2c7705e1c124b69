package cluster

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/talk"
)

// raftField returns a field of INFO raft.
func (r *rig) raftField(n *Node, name string) string {
	info, err := n.Do("INFO", "raft")
	r.must(err)
	_, rest, _ := strings.Cut(info.Text, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// A follower has a write that cannot be committed, since the other members are paused. Its lease
// lasts for many seconds.
func TestReadsPassWritesOfOtherKeys(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--read-consistency", "lease", "--election-timeout", "50000", "--heartbeat-interval", "1000")
	leader, reader, holder := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	r.expect(leader, "OK", "SET", "a", "old")
	r.expect(leader, "OK", "SET", "b", "other", "EX", "1000")
	talk.Until(t, "both followers have a lease and have applied their logs", func() bool {
		return r.raftField(reader, "read_lease") == "1" && r.raftField(holder, "read_lease") == "1" &&
			r.raftField(reader, "applied_index") == r.raftField(leader, "log_last")
	})
	holder.Pause()
	writer, before := talk.DialWire(t, leader.Addr()), r.raftField(reader, "log_last")
	writer.Send("SET", "a", "new")
	talk.Until(t, "the follower has the write", func() bool { return r.raftField(reader, "log_last") != before })
	leader.Pause()

	pipeline := talk.DialWire(t, reader.Addr())
	pipeline.Append("GET", "b")
	pipeline.Append("EXISTS", "b", "a")
	pipeline.Send("GET", "b")
	pipeline.Want("$ other")
	pipeline.Send("STRLEN", "b")
	r.expect(reader, "(integer) 5", "STRLEN", "b")
	r.expect(reader, "(integer) 0", "EXISTS", "absent")
	pipeline.Deadline(time.Now().Add(50 * time.Millisecond))
	if reply, err := pipeline.Read(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the reply %v, %v has come before the write of a was applied", reply, err)
	}

	leader.Resume()
	holder.Resume()
	writer.Want("+ OK")
	pipeline.Deadline(time.Now().Add(talk.Timeout))
	pipeline.Want(": 2")
	pipeline.Want("$ other")
	pipeline.Want(": 5")
}
