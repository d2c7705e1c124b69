package cluster

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// shardOfThree returns a first shard of one node, and a second of three that has the slot of b.
func shardOfThree(t *testing.T, args ...string) (entry *Node, second *rig) {
	first, second := form(t, 1, args...), form(t, 3)
	entry = first.Nodes[0]
	first.expect(entry, "OK", "RAFT", "SHARD", "ADD", second.Nodes[0].Addr())
	second.moveTo(second.Nodes[0], "3300")
	return entry, second
}

// blockedAt returns the node at which so many clients are blocked.
func (r *rig) blockedAt(count int) (at *Node) {
	r.t.Helper()
	process.Await(r.t, strconv.Itoa(count)+" clients are blocked", func() bool {
		return slices.ContainsFunc(r.Running(), func(n *Node) bool {
			reply, _ := n.Do("INFO", "clients")
			at = n
			return strings.Contains(reply.Text, "blocked_clients:"+strconv.Itoa(count)+"\r")
		})
	})
	return at
}

func TestForwardedToFrozenMember(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, "--write-timeout", "3000")
	writer, reader, popper, follower := r.dial(entry), r.dial(entry), r.dial(entry), r.dial(entry)
	writer.Match("INCR b", "1")
	reader.Match("GET b", "1")
	popper.Match("BLPOP {b}l 0", "")
	follower.Match("XREAD BLOCK 0 STREAMS {b}s $", "")
	frozen := r.blockedAt(2)
	writer.Match("INCR b", "2")
	frozen.Pause()
	reader.Match("GET b", "")
	writer.Match("INCR b", "(TIMEOUT outcome unknown|3)") // a connection that was idle is tested first
	r.untilContains(entry, "1-1", "XADD", "{b}s", "1-1", "f", "v")
	reader.Match("", "[23]")
	popper.Match("", "TIMEOUT outcome unknown")
	follower.Match("", "<<{b}s <<1-1 <f v>>>>>")
}

func TestNoWriteIsSentToFrozenMember(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t)
	pooled := r.dial(entry)
	pooled.Match("INCR b", "1", "BLPOP {a}pause 1", "nil")
	leader, err := r.Leader()
	r.must(err)
	leader.Pause()
	pooled.Match("BLPOP {a}pause 0.3", "nil", "INCR b", "")
	r.dial(entry).Match("INCR {b}new", "1")
	pooled.Match("", "2")
}

func TestForwardedWaitsThroughFailover(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t)
	c, popper, follower, worker := r.dial(entry), r.dial(entry), r.dial(entry), r.dial(entry)
	c.Match("XGROUP CREATE {b}jobs g $ MKSTREAM", "OK")
	popper.Match("BLPOP {b}l 0", "")
	follower.Match("XREAD BLOCK 0 STREAMS {b}s $", "")
	worker.Match("XREADGROUP GROUP g w BLOCK 0 STREAMS {b}jobs >", "")
	member := r.blockedAt(3)
	c.Match("SET b 1", "OK") // by its reply the member has sent its reports
	member.Kill()
	c = r.dial(entry)
	r.untilContains(entry, "OK", "SET", "b", "2")
	c.Match("RPUSH {b}l x", "1", "XADD {b}s 1-1 f v", "1-1", "XADD {b}jobs 1-1 f v", "1-1")
	popper.Match("", "<{b}l x>")
	follower.Match("", "<<{b}s <<1-1 <f v>>>>>")
	worker.Match("", "<<{b}jobs <<1-1 <f v>>>>>")
}

// TestUnservedIsChecked: a pop is repeated after a crash only if nothing was taken from its key.
func TestUnservedIsChecked(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t)
	popper := r.dial(entry)
	popper.Match("BLPOP {b}l 0", "")
	member := r.blockedAt(1)
	entry.Pause()
	member.Kill()
	other := r.Running()[0]
	r.untilContains(other, "OK", "SET", "b", "1")
	r.dial(other).Match("RPUSH {b}l x y", "2", "LPOP {b}l", "x")
	entry.Resume()
	popper.Match("", "TIMEOUT outcome unknown", "LRANGE {b}l 0 -1", "<y>")
}

func TestBlockedKeepPositionThroughMove(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"no", "yes"} {
		r, one, two := twoShards(t, "--cluster-enabled", mode)
		var poppers []*talk.Client
		for i := range 8 {
			poppers = append(poppers, r.dial(one))
			poppers[i].Match("BLPOP {c}l 600", "")
			r.blockedAt(i + 1)
		}
		follower := r.dial(one)
		follower.Match("XREAD BLOCK 0 STREAMS {c}s $", "")
		r.blockedAt(9)
		r.moveTo(two, "7365")
		r.untilBlocked(two, "9")
		r.dial(two).Match("RPUSH {c}l 0 1 2 3 4 5 6 7", "8")
		for i, popper := range poppers {
			popper.Match("", "<{c}l "+strconv.Itoa(i)+">")
		}

		// An entry is added while the forwarding node cannot send the command again.
		r.dial(two).Match("XADD {c}s 1-1 f v", "1-1")
		follower.Match("", "<<{c}s <<1-1 <f v>>>>>")
		three := r.add()
		r.must(three.Start())
		r.expect(one, "OK", "RAFT", "SHARD", "ADD", three.Addr())
		r.expect(one, "OK", "RAFT", "SHARD", "MOVE", "7365", three.Addr())
		r.must(three.AwaitShards(3))
		follower = r.dial(three)
		follower.Match("XREAD BLOCK 0 STREAMS {c}s $", "")
		r.untilBlocked(three, "1")
		r.expect(one, "OK", "RAFT", "SHARD", "MOVE", "7365", two.Addr())
		r.untilBlocked(two, "1")
		three.Pause()
		r.expect(one, "OK", "RAFT", "SHARD", "MOVE", "7365", one.Addr())
		r.untilBlocked(two, "0")
		r.untilContains(one, "2-1", "XADD", "{c}s", "2-1", "f", "v")
		three.Resume()
		follower.Match("", "<<{c}s <<2-1 <f v>>>>>")
	}
}

func TestBlockedKeepTimeoutThroughMoves(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one, two := r.add(), r.add()
	r.must(errors.Join(one.Start(), two.Start()))
	const timeout = 3 * time.Second
	early, popper, follower := r.dial(one), r.dial(one), r.dial(one)
	early.Match("BLPOP {c}l 0", "") // before the group is a shard
	r.blockedAt(1)
	r.expect(one, "OK", "RAFT", "SHARD", "ADD", two.Addr())
	began := time.Now()
	popper.Match("BLPOP {c}empty 3", "")
	follower.Match("XREAD BLOCK 3000 STREAMS {c}s $", "")
	for i := 1; time.Since(began) < 2*timeout; i++ { // each move would begin the timeouts again
		r.moveTo(r.Nodes[i%2], "7365")
	}
	for _, d := range []*talk.Client{popper, follower} {
		asked := time.Now()
		if d.Match("", "nil"); time.Since(asked) > need.Latency(timeout/2) {
			t.Errorf("a timeout of %s ends after %s", timeout, time.Since(began))
		}
	}
	r.dial(one).Match("RPUSH {c}l x", "1")
	early.Match("", "<{c}l x>")
}

func TestForwardedRepliesStayInStep(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one, two := r.add(), r.add()
	r.must(errors.Join(one.Start(), two.Start()))
	c, early := r.dial(one), r.dial(one)
	c.Match("MSET {a}1 one {a}2 two", "OK", "ACL SETUSER ada on nopass ~* +@all -unwatch", "OK")
	early.Match("MULTI", "OK", "GET {a}1", "QUEUED", "SUBSCRIBE x y", "QUEUED")
	c.Match("RAFT SHARD ADD "+two.Addr(), "OK")
	early.Match("EXEC", "EXECABORT.*forwarded.*", "GET {a}2", "two")
	for _, line := range []string{"SUNSUBSCRIBE {a}x {a}y", "SUNSUBSCRIBE", "UNSUBSCRIBE x y", "CLIENT REPLY OFF", "HELLO 3"} {
		c.Match("MULTI", "OK", "GET {a}1", "QUEUED", line, "ERR .*", "EXEC", "EXECABORT.*", "GET {a}2", "two")
	}
	c.Match("AUTH ada x", "OK", "WATCH {a}1", "OK", "MULTI", "OK", "DISCARD", "OK", "SET {a}1 new", "OK", "MULTI", "OK", "GET {a}1",
		"QUEUED", "EXEC", "<new>")
}

// TestPipelinedTransactionIsRedirectedAsAWhole exists because clients such as rueidis follow MOVED
// only where it replaces QUEUED.
func TestPipelinedTransactionIsRedirectedAsAWhole(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	nodes := []*Node{two, one}
	for move := range 10 {
		from, to := nodes[move%2], nodes[1-move%2]
		r.must(from.AwaitShards(2))
		c := r.dial(from)
		r.dial(to).Match("RAFT SHARD MOVE 3300 "+to.Addr(), "")
		for got := ""; !strings.Contains(got, "MOVED"); {
			for _, line := range []string{"GET b", "MULTI", "PTTL b", "GET b", "EXEC"}[move/5:] {
				c.Append(strings.Fields(line)...)
			}
			r.must(c.Flush())
			var replies []string
			for range 5 - move/5 {
				reply, err := c.Read()
				r.must(err)
				replies = append(replies, talk.Flat(reply))
			}
			got = strings.Join(replies[len(replies)-2:], " ")
			if got != "QUEUED <-1 2>" && !(strings.HasPrefix(got, "MOVED 3300 "+to.Addr()+" EXECABORT") ||
				strings.HasPrefix(got, "TRYAGAIN")) {
				t.Fatalf("move %d: %q", move, replies)
			}
		}
	}
}
