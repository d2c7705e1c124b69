package differential

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var slotMoves = flag.Int("moves", 6, "moves of slots in TestShardsAreOneServer")

// shardCommands are those that docs/shards.md says work across shards. @ is any key, & a key with
// the command's hash tag, and # a number.
var shardCommands = strings.Split("GET @|SET @ #|SET @ # GET|SETEX @ 9000 #|APPEND @ #|INCR @|GETDEL @|PERSIST @|TYPE @|"+
	"RPUSH @ # #|LPOP @|LRANGE @ 0 -1|HSET @ f #|HGETALL @|ZADD @ #.5 m#|ZRANGE @ 0 -1 WITHSCORES|SETRANGE @ 70000 #|"+
	"MGET @ @ @ @ @|MSET @ # @ # @ #|MSET @ # @|DEL @ @ @|UNLINK @ @|EXISTS @ @ @|TOUCH @ @|MSETEX 2 @ # @ # EX 9000|"+
	"MSETEX 2 @ # @ # EX x|JSON.SET @ $ [#]|JSON.MGET @ @ @ $[0]|RENAME & &|MSETNX & # & #|LMOVE & & LEFT RIGHT|"+
	"EVAL return(redis.pcall('INCR',KEYS[1])) 1 @|EVAL_RO return(redis.pcall('GET',KEYS[1])) 1 @|PING|ECHO #|GET", "|")

var (
	readCommand   = regexp.MustCompile(`^(GET|TYPE|LRANGE|HGETALL|ZRANGE|MGET|EXISTS|JSON.MGET|EVAL_RO) `)
	notIdempotent = regexp.MustCompile(`^(SET .* GET$|(APPEND|INCR|GETDEL|RPUSH|LPOP|RENAME|LMOVE|EVAL) )`)
)

// TestShardsAreOneServer sends the same pipelines to one group, and to one that grows to three
// shards and moves their slots meanwhile.
func TestShardsAreOneServer(t *testing.T) {
	rig := cluster.MustRig(t, process.MustBuild(t), "--cross-shard", "split", "--client-scope", "group", "--durability", "replicated",
		"--write-timeout", "60000", "--large-request-changes", fmt.Sprint(largeChanges))
	for range 4 {
		n, err := rig.Add()
		if err != nil {
			t.Fatal(err)
		}
		n.MustStart(t)
	}
	var clients sync.WaitGroup
	var isOver atomic.Bool
	var compared atomic.Int64
	defer clients.Wait()
	defer isOver.Store(true)
	startClient := func(id int) {
		single, sharded := wire.MustDial(t, rig.Nodes[3].Addr()), wire.MustDial(t, rig.Nodes[id%3].Addr())
		single.MustDo(t, "HELLO", fmt.Sprint(2+id%2))
		sharded.MustDo(t, "HELLO", fmt.Sprint(2+id%2))
		clients.Go(func() {
			for r := rand.New(rand.NewPCG(uint64(id), 0)); !isOver.Load() && !t.Failed(); {
				lines := randomShardPipeline(r, id)
				comparePipeline(t, lines, single, sharded)
				compared.Add(int64(len(lines)))
			}
		})
	}
	startClient(0)
	startClient(3)
	operator := wire.MustDial(t, rig.Nodes[0].Addr())
	for id := 1; id < 3; id++ {
		operator.MustDo(t, "RAFT", "SHARD", "ADD", rig.Nodes[id].Addr())
		startClient(id)
	}
	for move, r := 1, rand.New(rand.NewPCG(1, 1)); move <= *slotMoves && !t.Failed(); move++ {
		first := r.IntN(12000)
		operator.MustDo(t, "RAFT", "SHARD", "MOVE", fmt.Sprintf("%d-%d", first, first+4000), rig.Nodes[move%3].Addr())
		if err := rig.Nodes[0].AwaitShards(3); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d replies were compared", compared.Load())
}

func randomShardPipeline(r *rand.Rand, client int) (lines []string) {
	add := func(line string) {
		tag := r.IntN(20)
		for strings.ContainsAny(line, "@&#") {
			line = strings.Replace(line, "@", fmt.Sprintf("{%d:%d}%d", client, r.IntN(20), r.IntN(2)), 1)
			line = strings.Replace(line, "&", fmt.Sprintf("{%d:%d}%d", client, tag, r.IntN(2)), 1)
			line = strings.Replace(line, "#", fmt.Sprint(r.IntN(100)), 1)
		}
		lines = append(lines, line)
	}
	for range 1 + r.IntN(1<<r.IntN(8)) {
		switch r.IntN(40) {
		case 0:
			add(fmt.Sprint("SELECT ", r.IntN(2)))
		case 1:
			add("PUBLISH channel #")
		case 2, 3:
			add("MULTI")
			// Either all writes are idempotent and come before the reads, or they have one slot.
			tag, isSplit, hasRead := fmt.Sprintf("{%d:%d}0", client, r.IntN(20)), r.IntN(2) == 0, false
			for range r.IntN(6) {
				switch line := shardCommands[r.IntN(len(shardCommands))]; {
				case readCommand.MatchString(line):
					hasRead = true
					add(line)
				case isSplit && !hasRead && !notIdempotent.MatchString(line):
					add(line)
				case !isSplit:
					add(strings.NewReplacer("@", tag, "&", tag).Replace(line))
				}
			}
			add("EXEC")
		case 4, 5, 6, 7, 8, 9, 10, 11:
			rare := rareCommands()
			add(strings.Replace(rare[r.IntN(len(rare))], "return{#", fmt.Sprint("return{", r.Int32()), 1))
		default:
			add(shardCommands[r.IntN(len(shardCommands))])
		}
	}
	return lines
}

// comparePipeline reads up to the reply to a final ECHO, since CLIENT REPLY may mute some lines.
func comparePipeline(t *testing.T, lines []string, reference, subject *wire.Conn) {
	const end = "end of the pipeline"
	for _, c := range []*wire.Conn{reference, subject} {
		c.Deadline(time.Now().Add(2 * time.Minute))
		for _, line := range lines {
			c.Append(strings.Fields(line)...)
		}
		c.Append("ECHO", end)
		if err := c.Flush(); err != nil {
			t.Error(err)
			return
		}
	}
	for i := 1; ; i++ {
		reply, err := reference.Read()
		want, got := fmt.Sprint(reply, err), fmt.Sprint(subject.Read())
		if got != want || err != nil {
			t.Errorf("reply %d to %.100q:\n got %.300s\nwant %.300s", i, lines, got, want)
			return
		}
		if reply.Text == end {
			return
		}
	}
}
