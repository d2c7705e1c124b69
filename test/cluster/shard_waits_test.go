package cluster

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// These tests say for what a client of one shard waits at another. The first has a, the second b.

func TestFirstSubscriberWaitsForNoOtherShard(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c, there := r.dial(one), r.dial(two)
	r.awaitSplit()
	c.Match("PUBLISH news 0", "0")
	one.Pause()
	began := time.Now()
	if there.Match("SUBSCRIBE news", "<subscribe news 1>"); time.Since(began) > need.Latency(750*time.Millisecond) {
		t.Errorf("SUBSCRIBE took %v", time.Since(began))
	}
	c.Send("PUBLISH", "news", "1")
	one.Resume()
	c.Match("", "1")
	there.Match("", "<message news 1>")
}

// The subscriber is the first of its shard, and the publisher's node cannot know of it yet.
func TestAcknowledgedMessageHasReachedASlowShard(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c, there := r.dial(one), r.dial(two)
	r.awaitSplit()
	const script = `EVAL "redis.call('PUBLISH', 'news', ARGV[1]) return 7" 1 a `
	c.Match(script+"0", "7")
	there.Match("SUBSCRIBE news", ".*")
	two.Pause()
	time.AfterFunc(300*time.Millisecond, two.Resume)
	c.Match(script+"1", "7", script+"2", "7")
	one.Kill()
	there.Match("UNSUBSCRIBE", "<message news 1>", "", "<message news 2>", "", "<unsubscribe news 0>")
}

func TestShutdownFollowsTheMessagesOfItsPipeline(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c := r.dial(one)
	r.awaitSplit()
	r.dial(two).Match("SUBSCRIBE news", ".*")
	two.Pause()
	time.AfterFunc(300*time.Millisecond, two.Resume)
	c.Append("PUBLISH", "news", "last")
	c.Match("SHUTDOWN NOW", "1")
}

func TestTrackingBeginsAfterTheReplyToAMessage(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c, other := r.dial(one), r.dial(one)
	r.awaitSplit()
	other.Match("PUBLISH news 0", "0")
	two.Pause()
	c.Append("PUBLISH", "news", "1")
	c.Append("CLIENT", "TRACKING", "ON")
	c.Send("GET", "a")
	other.Match("BLPOP {a}pause 0.2", "nil", "SET a new", "OK") // a redirected invalidation would pass the old value
	two.Resume()
	c.Match("", "0", "", "OK", "", "new")
}

// If each had a limit of its own, many publishers would overflow the queue for a healthy shard.
func TestPublishersShareOneBacklog(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c, observer := r.dial(one), r.dial(one)
	r.awaitSplit()
	observer.Match("SUBSCRIBE news", ".*")
	two.Pause()
	r.dial(one).Send("PUBLISH", "news", strings.Repeat("x", 1<<20))
	_, err := observer.Read()
	r.must(err)
	c.Send("PUBLISH", "news", "1")
	observer.Match("", "<message news 1>")
	c.Send("SET", "a", "first")
	c.Send("PUBLISH", "news", "2")
	c.Send("SET", "a", "second")
	r.dial(one).Match("BLPOP {a}pause 0.2", "nil", "GET a", "(1|first)")
	two.Resume()
	c.Match("", "1", "", "OK", "", "1", "", "OK")
}

func TestOnlyTheReplyWaitsForAMessage(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c, there := r.dial(one), r.dial(two)
	r.awaitSplit()
	there.Match("SUBSCRIBE news", ".*")
	two.Pause()
	c.Send("PUBLISH", "news", "0")
	c.Send("SET", "a", "later")
	c.Send("PUBLISH", "news", "1")
	c.Send("EVAL", "return redis.call('PUBLISH', 'news', 2)", "1", "b")
	r.untilContains(one, "later", "GET", "a")
	two.Resume()
	c.Match("", "1", "", "OK", "", "1", "", "1")
	there.Match("", "<message news 0>", "", "<message news 1>", "", "<message news 2>")
}

func TestWaitingReplyDelaysNoMessage(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	r.awaitSplit()
	subscriber := r.dial(one)
	r.dial(two).Match("SUBSCRIBE news", ".*")
	subscriber.Match("HELLO 3", ".*", "SUBSCRIBE news own", ".*", "", ".*")
	two.Pause()
	defer two.Resume()
	subscriber.Send("EVAL", "redis.call('SET', KEYS[1], 'sent') redis.call('PUBLISH', 'far', 0) return 7", "1", "{a}state")
	r.untilContains(one, "sent", "GET", "{a}state")
	r.dial(one).Send("PUBLISH", "own", "first")
	subscriber.Expect("> message own first")
}

// Each pipeline counts up its keys in turn. So a later key is never ahead of an earlier one.
func TestPipelinedScriptsKeepTheirOrderWhileSlotsMove(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	r.awaitSplit()
	writer, reader, keys := r.dial(one), r.dial(one), []string{"{c}n", "{a}n", "{b}n"}
	for move := range 6 {
		reader.Match("RAFT SHARD MOVE 7365 "+[]*Node{two, one}[move%2].Addr(), "OK")
		for range 10 {
			for _, key := range slices.Repeat(keys, 10) {
				writer.Append("EVAL", "return redis.call('INCR', KEYS[1])", "1", key)
			}
			r.must(writer.Flush())
			for range 10 {
				var counts []int
				for _, key := range slices.Backward(keys) {
					n, _ := strconv.Atoi(reader.MustDo(t, "GET", key).Text)
					counts = append(counts, n)
				}
				if writer.Match("", `\d+`, "", `\d+`, "", `\d+`); !slices.IsSorted(counts) {
					t.Fatalf("from the last key to the first, the counts are %v", counts)
				}
			}
		}
		r.must(one.AwaitShards(2))
	}
	reader.Match("MGET {a}n {b}n {c}n", "<600 600 600>")
}

func TestWaitKeepsItsTimeoutAndItsWrites(t *testing.T) {
	t.Parallel()
	entry, r := oneServerOfFour(t)
	c, confirmed := r.dial(entry), r.dial(entry)
	confirmed.Match("SET b 1", "OK", "WAIT 2 0", "2")
	leader, err := r.Leader()
	r.must(err)
	r.Nodes[slices.IndexFunc(r.Nodes, func(n *Node) bool { return n != leader })].Kill()
	c.Match("SET b 2", "OK", "WAIT 2 50", "1", "WAIT 2 50", "1", "WAIT 1 -1", "ERR .*negative")
	leader.Pause()
	defer leader.Resume()
	began := time.Now()
	if c.Match("WAIT 2 50", "1", "WAITAOF 1 1 50", "<0 0>"); time.Since(began) > need.Latency(3*time.Second) {
		t.Errorf("two timeouts of 50 ms took %v", time.Since(began))
	}
	confirmed.Match("WAIT 2 0", "2")
}

func TestWaitConfirmsNoWriteThatFailed(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, append(oneServerArgs, "--write-timeout", "3000")...)
	r.awaitSplit()
	c := r.dial(entry)
	c.Match("SET b 1", "OK")
	for _, n := range r.Nodes {
		n.Pause()
	}
	c.Send("SET", "b", "2")
	c.Send("WAIT", "1", "100")
	r.dial(entry).Match("BLPOP {a}pause 0.2", "nil")
	for _, n := range r.Nodes {
		n.Kill()
	}
	c.Match("", "(TIMEOUT|CLUSTERDOWN).*", "", "0")
}

func TestForwardedWriteFollowsTheElection(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, append(oneServerArgs, "--write-timeout", "600000")...)
	r.awaitSplit()
	leader, err := r.Leader()
	r.must(err)
	c := r.dial(entry)
	c.Match("SET b 1", "OK")
	leader.Pause()
	defer leader.Resume()
	c.Send("SET", "b", "2")
	c.Deadline(time.Now().Add(30 * time.Second))
	if reply, err := c.Read(); err != nil || reply.Text != "OK" && reply.Text != "TIMEOUT outcome unknown" {
		t.Fatalf("got %v, %v", reply, err)
	}
	c.Match("SET b 3", "OK")
}

func TestWorkersOutlastAPausedLeader(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, append(oneServerArgs, "--write-timeout", "600000", "--io-threads", "1")...)
	r.awaitSplit()
	worker, writer := r.dial(entry), r.dial(entry)
	worker.Match("BRPOP {b}none 1", "nil") // a busy host takes its time to connect the links
	worker.Send("BRPOP", "{b}jobs", "0")
	r.untilContains(entry, "blocked_clients:1", "INFO", "clients")
	leader, err := r.Leader()
	r.must(err)
	writer.Match("BRPOP {b}none 0.01", "nil", "SET b 1", "OK") // as on a connection of a pool
	leader.Pause()
	writer.Deadline(time.Now().Add(time.Minute))
	writer.Match("SET b 2", "(OK|TIMEOUT.*)") // the entry has given up on that leader
	writer.Match("SET b 3", "OK")
	leader.Resume()
	writer.Match("LPUSH {b}jobs job", "1")
	worker.Match("", "<{b}jobs job>")
	writer.Match("GET b", "3") // the resumed member has not run the abandoned write
}

func TestPausedLeaderPopsNoJobForAWorkerThatHasLeft(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, append(oneServerArgs, "--write-timeout", "600000", "--io-threads", "1",
		"--heartbeat-interval", "300", "--election-timeout", "3000")...)
	r.awaitSplit()
	staying, leaving := r.dial(entry), r.dial(entry)
	leaving.Match("LPUSH {b}jobs job", "1")
	staying.Send("BRPOP", "{b}idle", "0")
	r.untilContains(entry, "blocked_clients:1", "INFO", "clients")
	leader, err := r.Leader()
	r.must(err)
	leader.Pause()
	leaving.Send("BRPOP", "{b}jobs", "0")
	r.untilContains(entry, "OK", "SET", "b", "1") // at the next leader
	leaving.Close()
	staying.Deadline(time.Now().Add(time.Minute))
	staying.Match("", "TIMEOUT.*") // the link is closed
	leader.Resume()
	r.untilContains(leader, "OK", "SET", "b", "2")
	staying.Match("LLEN {b}jobs", "1")
}

func TestPushDoesNotOvertakeTheEndOfAWorker(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--write-timeout", "600000", "--io-threads", "1")...)
	producer, reader := r.dial(one), r.dial(one)
	for range 10 {
		worker := r.dial(one)
		id := worker.MustDo(t, "CLIENT", "ID").Int
		worker.Send("BLPOP", "{b}jobs", "0")
		r.untilContains(one, "blocked_clients:1", "INFO", "clients")
		producer.Match("LLEN {b}jobs", "0")
		two.Pause()
		reader.Send("LLEN", "{b}other") // so the member reads this link first when it resumes
		producer.Match("PING", "PONG", fmt.Sprint("CLIENT KILL ID ", id), "1")
		producer.Send("RPUSH", "{b}jobs", "job")
		r.expect(one, "PONG", "PING")
		two.Resume()
		producer.Match("", "1", "LPOP {b}jobs", "job")
		reader.Match("", "0")
	}
}

func TestPushDoesNotOvertakeAPopThatWaitsForItsLink(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--write-timeout", "600000", "--io-threads", "1")...)
	producer, worker := r.dial(one), r.dial(one)
	id := fmt.Sprint(worker.MustDo(t, "CLIENT", "ID").Int)
	producer.Match("LLEN {b}jobs", "0") // opens the ordinary link
	two.Pause()
	worker.Send("BLPOP", "{b}jobs", "0")
	r.untilContains(one, "cmd=blpop", "CLIENT", "LIST", "ID", id)
	worker.Close()
	producer.Match("PING", "PONG", "PING", "PONG") // so the node has seen that
	producer.Send("RPUSH", "{b}jobs", "job")
	r.expect(one, "PONG", "PING")
	two.Resume()
	producer.Match("", "1", "BLPOP {b}none 0.1", "nil", "LPOP {b}jobs", "job")
}

// A new stream would repeat the client's state, which is several times as long as these commands.
func TestWorkerKeepsItsStreamsBetweenPopsAndAcknowledgements(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	worker, operator := r.dial(one), r.dial(two)
	bytesOf := func(pop string) int64 {
		before := operator.Field("stats", "total_net_input_bytes")
		for range 200 {
			worker.Match(pop, "job", "LMOVE {b}busy {b}jobs LEFT LEFT", "job")
		}
		return operator.Field("stats", "total_net_input_bytes") - before
	}
	worker.Match("RPUSH {b}jobs job", "1")
	if plain, blocking := bytesOf("RPOPLPUSH {b}jobs {b}busy"), bytesOf("BRPOPLPUSH {b}jobs {b}busy 0"); blocking > 2*plain {
		t.Errorf("blocking pops took %d bytes, and others %d", blocking, plain)
	}
	worker.Match("BLPOP {b}jobs 0", "<{b}jobs job>", "WAIT 0 0", "0")
}

// The end of the input looks like a closed connection. The pause lets it arrive with the command.
func TestPopOfAClientThatHasStoppedSendingEnds(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	r.dial(two).Match("RPUSH {b}jobs job", "1")
	for _, key := range []string{"{b}jobs", "{b}empty"} {
		conn, err := net.Dial("tcp", one.Addr())
		r.must(err)
		defer conn.Close()
		one.Pause()
		_, err = conn.Write([]byte("BLPOP " + key + " 0\r\n"))
		r.must(errors.Join(err, conn.(*net.TCPConn).CloseWrite(), conn.SetDeadline(time.Now().Add(time.Minute))))
		one.Resume()
		if got, err := io.ReadAll(conn); err != nil && !errors.Is(err, syscall.ECONNRESET) || strings.Contains(string(got), "job") {
			t.Errorf("BLPOP %s = %q, %v; want no element", key, got, err)
		}
	}
	r.dial(two).Match("LLEN {b}jobs", "1")
}

func TestWorkerKeepsItsLinksAtMaxclients(t *testing.T) {
	t.Parallel()
	r := form(t, 1, append(oneServerArgs, "--io-threads", "1")...)
	one, two := r.Nodes[0], form(t, 1, oneServerArgs...).Nodes[0]
	r.expect(one, "OK", "RAFT", "SHARD", "ADD", two.Addr())
	r.moveTo(two, "3300")
	operator, worker := r.dial(two), r.dial(one)
	worker.Match("BLPOP b 0.5", "nil")
	operator.Match("CONFIG SET maxclients 1", "OK")
	worker.Match("SET b done", "OK")
}

func TestLinksLeaveMaxclientsToApplications(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--io-threads", "1")...)
	operator, worker := r.dial(two), r.dial(one)
	admitsOneMore := func() bool {
		operator.Match(fmt.Sprint("CONFIG SET maxclients ", operator.Field("clients", "connected_clients")), "OK")
		c := r.dial(two)
		reply, err := c.Do("PING")
		return err == nil && reply.Text == "PONG"
	}
	worker.Match("BLPOP {b}none 0.5", "nil")
	for range 5 { // a connection that closes meanwhile makes room only once
		process.Await(t, "a client is admitted next to the links", admitsOneMore)
	}
	one.Kill()
	process.Await(t, "the closed links no longer raise the limit", func() bool { return !admitsOneMore() })
}

func TestRefusedLinkForPopsIsNotDialedForEachPop(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--io-threads", "1")...)
	operator, worker := r.dial(two), r.dial(one)
	worker.Match("SET b page", "OK")
	operator.Match("CONFIG SET maxclients 1", "OK")
	began := time.Now()
	for range 50 {
		worker.Match("BLPOP {b}none 0.03", "nil")
	}
	allowed := 10 * (1 + int64(time.Since(began).Seconds())/5) // background jobs dial too
	if refused := operator.Field("stats", "rejected_connections"); refused > allowed {
		t.Errorf("%d connections were refused in %v", refused, time.Since(began))
	}
}

func TestDeadShardFailsNoLaterWait(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		args := append(oneServerArgs, "--write-timeout", "3000")
		first, second := form(t, 3, args...), form(t, 3, args...)
		entry := first.Nodes[0]
		first.expect(entry, "OK", "RAFT", "SHARD", "ADD", second.Nodes[0].Addr())
		second.moveTo(second.Nodes[0], "3300")
		c := first.dial(entry)
		c.Match("SET b page", "OK")
		second.Close()
		process.Await(t, "the shard counts as down", func() bool {
			reply, _ := entry.Do("GET", "b")
			return strings.Contains(reply.Text, shards.ErrDown.Error())
		})
		c.Match("SET a lock", "OK", "WAIT 2 1000", "1")
		c.Match("SET b page", "CLUSTERDOWN.*", "SET a lock", "OK", "WAIT 1 1000", "0", "WAIT 1 1000", "0")
		c.Match("SET a lock", "OK", "WAIT 1 1000", "1")
	})
}

func TestScriptWalksOverItsTag(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t, oneServerArgs...)
	c := r.dial(one)
	c.Match("SET x{b}y 1", "OK")
	const call = `EVAL "return redis.call('KEYS', ARGV[1])" `
	for _, pattern := range []string{`*{b}*`, `?{b}y`, `[x{]{b}*`, `x\{b\}*`} {
		c.Match(call+"1 b "+pattern, "<x{b}y>", call+"0 "+pattern, "ERR .*declare a key.*")
	}
	for _, pattern := range []string{`*{b*}*`, `*{}{b}*`, `*[{b}]*`, `*{a}{b}*`} {
		c.Match(call+"1 b "+pattern, "ERR .*only one shard.*")
	}
}

// The worker's slot moves to a shard to which its node has no link yet.
func TestUnblockRepliesWhileWorkerWaitsForALink(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t)
	r.expect(entry, "OK", "RAFT", "SHARD", "MOVE", "3300,7365", r.Nodes[0].Addr())
	r.must(entry.AwaitShards(2))
	leader, err := r.Leader()
	r.must(err)
	follower := r.Nodes[(slices.Index(r.Nodes, leader)+1)%3]
	worker, operator := r.dial(follower), r.dial(follower)
	id := fmt.Sprint(worker.MustDo(t, "CLIENT", "ID").Int)
	worker.Send("BLPOP", "{b}jobs", "0")
	r.untilContains(follower, "flags=b", "CLIENT", "LIST", "ID", id)
	follower.Pause()
	r.moveTo(entry, "3300")
	entry.Pause()
	follower.Resume()
	operator.Match("BLPOP {c}pause 0.1", "nil")
	operator.Send("CLIENT", "UNBLOCK", id)
	entry.Resume()
	operator.Match("", "1")
	worker.Match("", "nil")
}
