package cluster

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// raftField returns a field of INFO raft.
func (r *rig) raftField(n *Node, name string) string {
	info, err := n.Do("INFO", "raft")
	r.must(err)
	_, rest, _ := strings.Cut(info.Text, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

const (
	getScript        = "return redis.call('GET', ARGV[1])"
	setScript        = "if ARGV[1] then return redis.call('SET', KEYS[1], ARGV[1]) end return redis.call('GET', KEYS[1])"
	undeclaredScript = "return redis.call('SET', ARGV[1], ARGV[2])"
)

// withUncommittedWrite returns a follower that has a write which cannot be committed, since the
// other members are paused. Its lease lasts for many seconds.
func withUncommittedWrite(t *testing.T, write ...string) (r *rig, reader *Node, commit func()) {
	r = form(t, 3, "--read-consistency", "lease", "--election-timeout", "50000", "--heartbeat-interval", "1000")
	leader, reader, holder := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	r.expect(leader, "OK", "SET", "a", "old")
	r.expect(leader, "OK", "SET", "b", "other", "EX", "1000")
	for _, text := range []string{getScript, setScript, undeclaredScript} {
		_, err := leader.Do("SCRIPT", "LOAD", text)
		r.must(err)
	}
	r.expect(leader, "OK", "EVAL", undeclaredScript, "0", "a", "old") // the members learn its footprint
	process.Await(t, "both followers have a lease and have applied their logs", func() bool {
		return r.raftField(reader, "read_lease") == "1" && r.raftField(holder, "read_lease") == "1" &&
			r.raftField(reader, "applied_index") == r.raftField(leader, "log_last")
	})
	holder.Pause()
	writer, before := talk.Dial(t, leader.Addr()), r.raftField(reader, "log_last")
	writer.Send(write...)
	process.Await(t, "the follower has the write", func() bool { return r.raftField(reader, "log_last") != before })
	leader.Pause()
	return r, reader, func() {
		leader.Resume()
		holder.Resume()
		writer.Expect("+ OK")
	}
}

func TestReadsPassWritesOfOtherKeys(t *testing.T) {
	t.Parallel()
	r, reader, commit := withUncommittedWrite(t, "SET", "a", "new")
	pipeline := talk.Dial(t, reader.Addr())
	pipeline.Append("GET", "b")
	pipeline.Append("EXISTS", "b", "a")
	pipeline.Send("GET", "b")
	pipeline.Expect("$ other")
	pipeline.Send("STRLEN", "b")
	r.expect(reader, "(integer) 5", "STRLEN", "b")
	r.expect(reader, "(integer) 0", "EXISTS", "absent")
	pipeline.Deadline(time.Now().Add(50 * time.Millisecond))
	if reply, err := pipeline.Read(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the reply %v, %v has come before the write of a was applied", reply, err)
	}

	commit()
	pipeline.Deadline(time.Now().Add(talk.Timeout))
	pipeline.Expect(": 2")
	pipeline.Expect("$ other")
	pipeline.Expect(": 5")
}

// The write may have been acknowledged, and its invalidation must precede the reply.
func TestCachedReadsWaitForWritesOfOtherKeys(t *testing.T) {
	t.Parallel()
	_, reader, commit := withUncommittedWrite(t, "SET", "a", "new")
	c := talk.Dial(t, reader.Addr())
	c.Want("CLIENT TRACKING ON", "OK")
	c.Send("GET", "b")
	c.Deadline(time.Now().Add(50 * time.Millisecond))
	if reply, err := c.Read(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the reply %v, %v has come before the write of a was applied", reply, err)
	}
	commit()
	c.Deadline(time.Now().Add(talk.Timeout))
	c.Expect("$ other")
}

func TestScriptsAndTransactionsWaitOnlyForTheirKeys(t *testing.T) {
	t.Parallel()
	forms := func(key string) [][][]string {
		return [][][]string{
			{{"GET", key}},
			{{"MULTI"}, {"GET", key}, {"EXEC"}},
			{{"READONLY"}, {"MULTI"}, {"GET", key}, {"EXEC"}},
			{{"WATCH", key}, {"MULTI"}, {"EVAL", getScript, "0", key}, {"EXEC"}},
			{{"EVAL", getScript, "1", "unused", key}},
			{{"EVAL_RO", getScript, "0", key}},
			{{"EVAL", setScript, "1", key}},
		}
	}
	for _, write := range [][]string{{"EVAL", setScript, "1", "a", "new"}, {"EVAL", undeclaredScript, "1", "unused", "a", "new"}} {
		r, reader, commit := withUncommittedWrite(t, write...)
		// start sends all forms, and returns a channel for the last reply of each.
		start := func(key string) (replies []chan string) {
			for _, form := range forms(key) {
				conn, last := talk.Dial(t, reader.Addr()), make(chan string, 1)
				for _, args := range form {
					conn.Send(args...)
				}
				go func() {
					reply, err := conn.Read()
					for i := 1; i < len(form) && err == nil; i++ {
						reply, err = conn.Read()
					}
					if err != nil {
						last <- err.Error()
						return
					}
					last <- talk.Plain(reply)
				}()
				replies = append(replies, last)
			}
			return replies
		}
		expect := func(key string, replies []chan string, allowed ...string) {
			for i, form := range forms(key) {
				if got := <-replies[i]; !slices.Contains(allowed, got) {
					t.Errorf("during %q, %q = %s, want one of %q", write, form, got, allowed)
				}
			}
		}
		waiting := start("a")
		expect("b", start("b"), "other")
		r.expect(reader, "PONG", "PING") // by now, a wrong reply has most likely been sent
		for i, form := range forms("a") {
			select {
			case got := <-waiting[i]:
				t.Fatalf("%q = %s before %q was applied", form, got, write)
			case <-time.After(10 * time.Millisecond):
			}
		}
		commit()
		// A read that has waited for long asks the leader, which may answer before it commits.
		// If that read is WATCH, EXEC fails.
		expect("a", waiting, "new", "old", "")
	}
}

// A script that exceeds its footprint takes effect once, at its position in the pipeline, also if
// it turns out to be large.
func TestScriptsOutsideTheirFootprintKeepTheirOrder(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--read-consistency", "lease", "--large-request-changes", "100")
	c, subscriber := talk.Dial(t, r.Nodes[1].Addr()), talk.Dial(t, r.Nodes[2].Addr())
	subscriber.Run("SUBSCRIBE ch")
	for i, write := range []string{
		"redis.call('SET', 'job:' .. n, 1)",
		"redis.call('SET', redis.sha1hex(n), 1)",
		"redis.call('SELECT', 1) redis.call('SET', n, 1)",
		"redis.call('SELECT', 1) redis.call('FLUSHDB')",
		"for i = 1, 200 do redis.call('SET', 'many:' .. i, n) end",
	} {
		for _, inMulti := range []bool{false, true} {
			key := fmt.Sprint("n", i, inMulti)
			hash, err := r.Nodes[1].Do("SCRIPT", "LOAD",
				"local n = redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'ch', n) "+write+" return n -- "+key)
			r.must(err)
			var want []string
			for n := 1; n < 7; n += 2 {
				if inMulti {
					c.Append("MULTI")
				}
				if c.Append("EVALSHA", hash.Text, "1", key); inMulti {
					c.Append("EXEC")
					want = append(want, "+ OK", "+ QUEUED", fmt.Sprint("* ", n))
				} else {
					want = append(want, fmt.Sprint(": ", n))
				}
				c.Append("GET", key)
				c.Append("INCR", key)
				want = append(want, fmt.Sprint("$ ", n), fmt.Sprint(": ", n+1))
			}
			c.Send("PING")
			c.Expect(append(want, "+ PONG")...)
			subscriber.Expect("* message ch 1", "* message ch 3", "* message ch 5")
		}
	}
}
