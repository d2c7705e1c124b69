package differential

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// groupScript has lines that begin with the number of a connection. Connection n goes to member
// n%3, and @n and #n stand for its ID and its address. A line goes on with a pipeline, or with:
//
//	send COMMAND         sends without reading
//	read                 reads one reply or message
//	await TEXT COMMAND   repeats the command until its reply contains the text
//	closed               expects the end of the connection, and connects again
const groupScript = `0 CLIENT LIST; CLIENT LIST ID @5 @0 99 @1 @5; CLIENT LIST ID x; CLIENT LIST TYPE x; CLIENT LIST x
1 SUBSCRIBE a; SUBSCRIBE; PSUBSCRIBE a*; NOSUCH; SSUBSCRIBE a; PING; SUBSCRIBE b; GET k
0 CLIENT LIST TYPE pubsub; PUBSUB CHANNELS a b; PUBLISH a m
1 read
1 read
2 MULTI; CLIENT KILL TYPE pubsub; PUBSUB NUMSUB a; PUBSUB NUMPAT; EXEC
1 closed
1 SUBSCRIBE a; RESET; PUBSUB NUMSUB a; CLIENT SETNAME c1
0 CLIENT KILL #1; CLIENT KILL #1; CLIENT KILL ID @1; CLIENT KILL ID @2; CLIENT KILL ID 0; CLIENT KILL ADDR #4
1 closed
2 closed
4 closed
1 send BLPOP q 0
2 send XREAD BLOCK 0 STREAMS s $
0 await flags=b CLIENT LIST ID @1
0 await flags=b CLIENT LIST ID @2
0 CLIENT UNBLOCK @1 x; CLIENT UNBLOCK @1; CLIENT UNBLOCK @2 ERROR; CLIENT UNBLOCK @4; CLIENT UNBLOCK 99
1 read
2 read
0 CLIENT PAUSE x; CLIENT PAUSE 60000 WRITE
1 send SET paused 1
2 CLIENT LIST ID @0; GET paused; CLIENT UNPAUSE
1 read
0 ACL SETUSER app on >secret +@all -client|kill resetchannels &a
1 AUTH app secret; CLIENT KILL ID @0; SUBSCRIBE a; SUBSCRIBE b; UNSUBSCRIBE a
2 ACL USERS; ACL DRYRUN app PING; CLIENT KILL USER app; CLIENT KILL USER nobody
1 closed
0 CONFIG SET hash-max-listpack-entries 7
1 CONFIG GET hash-max-listpack-entries
2 CONFIG GET hash-max-listpack-entries; SCRIPT KILL; FUNCTION KILL; SCRIPT LOAD return
0 EVALSHA 63143b6f8007b98c53ca2149822777b3566f9241 0; WATCH k
1 SET k 0
0 MULTI; GET k; EXEC
1 SUBSCRIBE __redis__:invalidate
0 HELLO 3; CLIENT TRACKING ON REDIRECT 99; CLIENT TRACKING ON REDIRECT @1 REDIRECT @2; CLIENT TRACKING ON REDIRECT @1 x
0 CLIENT TRACKING ON REDIRECT @1; CLIENT GETREDIR; GET k
2 SET k 1
1 read
2 FLUSHALL
1 read
0 GET k
2 CLIENT KILL ID @1; CLIENT TRACKING ON REDIRECT @1; SET k 2
0 read
0 CLIENT TRACKINGINFO; CLIENT TRACKING OFF
1 closed
2 MULTI; CLIENT TRACKING ON REDIRECT @0 BCAST PREFIX p; EXEC; SET p1 1
0 read
3 CLIENT KILL TYPE normal SKIPME no`

const groupConns = 6

// TestGroupIsOneServer compares three members that have "client-scope group" with one redis-server.
func TestGroupIsOneServer(t *testing.T) {
	need.Program(t, "redis-server")
	redis := process.MustStart(t, "redis-server --port {port} --dir {dir} --save ''", process.MustPort(t), t.TempDir())
	nodes := cluster.MustForm(t, process.MustBuild(t), 3, "--client-scope", "group", "--read-consistency", "lease",
		"--durability", "replicated").Nodes
	compareScript(t, []string{redis.Addr}, []string{nodes[0].Addr(), nodes[1].Addr(), nodes[2].Addr()},
		append(strings.Split(groupScript, "\n"), randomSubscriptions(rand.New(rand.NewPCG(1, 1)))...))
}

// shardsScript continues groupScript. Its keys are in slots that move.
const shardsScript = `0 EVAL return(redis.call('INCR',KEYS[1])) 1 a
1 MULTI; EVALSHA %[1]s 1 b; SELECT 1; SET b 1; CLIENT GETNAME; PUBLISH a ignored; EXEC; GET b; SELECT 0
2 SCRIPT EXISTS %[1]s 0; EVALSHA %[1]s 1 c; EVALSHA %[1]s 1 d; EVALSHA %[1]s 1 e; SCRIPT FLUSH
3 SCRIPT EXISTS %[1]s; EVALSHA %[1]s 1 a; EVALSHA %[1]s 1 b
4 send BLMOVE {q}from {q}to LEFT LEFT 0
5 await flags=b CLIENT LIST ID @4
5 CLIENT LIST; RPUSH {q}from x
4 read`

// TestShardsAreOneServerForConnections spreads the connections over two shards, whose slots move.
func TestShardsAreOneServerForConnections(t *testing.T) {
	need.Program(t, "redis-server")
	redis := process.MustStart(t, "redis-server --port {port} --dir {dir} --save ''", process.MustPort(t), t.TempDir())
	args := []string{"--client-scope", "group", "--cross-shard", "split", "--read-consistency", "lease", "--durability", "replicated"}
	first := cluster.MustForm(t, process.MustBuild(t), 1, args...).Nodes[0]
	second := cluster.MustForm(t, process.MustBuild(t), 3, args...).Nodes
	moveAll := func(to *cluster.Node, slots string) {
		_, err := first.Do("RAFT", "SHARD", "MOVE", slots, to.Addr())
		if err = errors.Join(err, first.AwaitShards(2)); err != nil {
			t.Error(err)
		}
	}
	if _, err := first.Do("RAFT", "SHARD", "ADD", second[0].Addr()); err != nil {
		t.Fatal(err)
	}
	moveAll(second[0], "3300,7629") // b and k
	addresses := []string{second[1].Addr(), first.Addr(), second[2].Addr()}
	for _, n := range second { // another shard learns a second or two later that a member has started
		c := wire.MustDial(t, n.Addr())
		id := fmt.Sprint(c.MustDo(t, "CLIENT", "ID").Int)
		process.Await(t, "the first shard knows "+n.Name, func() bool {
			reply, _ := first.Do("CLIENT", "LIST")
			return strings.Contains(reply.Text, "id="+id)
		})
		c.Close()
	}
	compare := func(lines []string) {
		compareConns(t, &scriptedConns{t: t, addrs: []string{redis.Addr}}, &scriptedConns{t: t, addrs: addresses, isSharded: true}, lines)
	}
	// A move flushes the caches, fails a WATCH, and may pass a command that visits all shards. So
	// those lines run at rest.
	compare(strings.Split(groupScript, "\n"))
	compare([]string{"0 MSET a 1 b 1; DBSIZE; FLUSHALL; DBSIZE"})

	var mover sync.WaitGroup
	var isOver atomic.Bool
	defer mover.Wait()
	defer isOver.Store(true)
	mover.Go(func() {
		for i := 0; !isOver.Load() && !t.Failed(); i++ {
			moveAll([]*cluster.Node{first, second[0]}[i%2], "3300,7365,11958,15495") // b, c, q and a
		}
	})
	lines := strings.Split(groupScript, "\n")
	lines = slices.Concat(lines[:slices.Index(lines, "0 CLIENT PAUSE x; CLIENT PAUSE 60000 WRITE")],
		strings.Split(fmt.Sprintf(shardsScript, fmt.Sprintf("%x", sha1.Sum([]byte("return(redis.call('INCR',KEYS[1]))")))), "\n"),
		slices.DeleteFunc(randomSubscriptions(rand.New(rand.NewPCG(1, 2))), func(line string) bool {
			return strings.HasSuffix(line, " closed") || strings.Contains(line, " EVAL ") // a script counts the subscribers of its shard
		}))
	compare(lines)
}

func compareScript(t *testing.T, redis, members, lines []string) {
	compareConns(t, &scriptedConns{t: t, addrs: redis}, &scriptedConns{t: t, addrs: members}, lines)
}

func compareConns(t *testing.T, want, got *scriptedConns, lines []string) {
	for n := range groupConns {
		want.connect(n)
		got.connect(n)
	}
	for _, line := range lines {
		if w, g := want.run(line), got.run(line); g != w {
			t.Fatalf("%s\n got %s\nwant %s", line, g, w)
		}
	}
}

// randomSubscriptions follows each change of subscriptions with a count on another connection.
func randomSubscriptions(r *rand.Rand) (lines []string) {
	for n := range groupConns {
		lines = append(lines, fmt.Sprint(n, " closed"), fmt.Sprint(n, " HELLO 3"))
	}
	pick := func(list ...string) string {
		return strings.ReplaceAll(list[r.IntN(len(list))], "%", string(rune('a'+r.IntN(3))))
	}
	for range 500 {
		change := pick("SUBSCRIBE %", "UNSUBSCRIBE %", "PSUBSCRIBE [a%]", "PUNSUBSCRIBE [a%]", "SSUBSCRIBE %", "SUNSUBSCRIBE %",
			"UNSUBSCRIBE a; SUBSCRIBE %; PUBSUB NUMSUB a %", "MULTI; SUBSCRIBE %; PUBSUB NUMSUB %; EXEC")
		count := pick("PUBLISH % ignored", "SPUBLISH % ignored", "PUBSUB NUMSUB a b c", "PUBSUB SHARDNUMSUB a b c", "PUBSUB NUMPAT",
			"PUBSUB CHANNELS", "PUBSUB SHARDCHANNELS [a%]", "CLIENT LIST TYPE pubsub",
			"EVAL return(redis.call('INCRBY','sum',redis.call('PUBLISH','%','ignored'))) 0")
		lines = append(lines, fmt.Sprint(r.IntN(groupConns), " ", change), fmt.Sprint(r.IntN(groupConns), " ", count))
	}
	return lines
}

// scriptedConns runs the lines of groupScript on one side of the comparison.
type scriptedConns struct {
	t      *testing.T
	addrs  []string
	conns  [groupConns]*wire.Conn
	ids    [groupConns]string
	remote [groupConns]string

	isSharded bool       // an operator's connections come and go, without a name
	flushed   *wire.Conn // has got a flush of its cache, which each further shard repeats
}

func (s *scriptedConns) connect(n int) {
	c := wire.MustDial(s.t, s.addrs[n%len(s.addrs)])
	c.MustDo(s.t, "CLIENT", "SETNAME", fmt.Sprint("c", n))
	s.conns[n], s.ids[n] = c, fmt.Sprint(c.MustDo(s.t, "CLIENT", "ID").Int)
	s.remote[n] = strings.TrimPrefix(strings.Fields(c.MustDo(s.t, "CLIENT", "INFO").Text)[1], "addr=")
}

func (s *scriptedConns) run(line string) (result string) {
	for n := range groupConns {
		line = strings.NewReplacer(fmt.Sprint("@", n), s.ids[n], fmt.Sprint("#", n), s.remote[n]).Replace(line)
	}
	words := strings.Fields(line)
	n, _ := strconv.Atoi(words[0])
	c := s.conns[n]
	c.Deadline(time.Now().Add(time.Minute))
	switch words[1] {
	case "send":
		c.Append(words[2:]...)
		return fmt.Sprint(c.Flush())
	case "read":
		return s.read(c, "")
	case "await":
		process.Await(s.t, line, func() bool { return strings.Contains(c.MustDo(s.t, words[3:]...).Text, words[2]) })
		return ""
	case "closed":
		defer s.connect(n)
		return s.read(c, "")
	}
	commands := strings.Split(line[2:], "; ")
	for _, command := range commands {
		c.Append(strings.Fields(command)...)
	}
	result = fmt.Sprint(c.Flush())
	for _, command := range commands {
		result += "; " + s.read(c, command)
	}
	return result
}

var comparedClientFields = regexp.MustCompile(` (name|flags|db|sub|psub|ssub|user|resp)=\S*`)

// read returns a reply without what differs between two servers: IDs, and the order of sets.
func (s *scriptedConns) read(c *wire.Conn, command string) string {
	r, err := c.Read()
	const flush = `["message" "__redis__:invalidate" (nil)]`
	for err == nil && (slices.Contains(r.Texts(), "ignored") || s.flushed == c && r.String() == flush) {
		r, err = c.Read()
	}
	if s.isSharded && r.String() == flush {
		s.flushed = c
	}
	switch text := r.String(); {
	case err != nil:
		return err.Error()
	case r.Err() != nil:
	case strings.HasPrefix(command, "HELLO"):
		return ""
	case strings.Contains(command, "CHANNELS"):
		return fmt.Sprint(slices.Sorted(slices.Values(r.Texts())))
	case strings.HasPrefix(command, "CLIENT LIST"):
		var clients []string
		for line := range strings.Lines(r.Text) {
			if !s.isSharded || !strings.Contains(line, " name= ") {
				clients = append(clients, fmt.Sprint(comparedClientFields.FindAllString(line, -1)))
			}
		}
		if !strings.Contains(command, " ID ") {
			slices.Sort(clients)
		}
		return fmt.Sprint(clients)
	case command == "CLIENT GETREDIR" || strings.Contains(text, "redir"):
		return strings.ReplaceAll(text, s.ids[1], "@1")
	}
	return r.String()
}
