package sm

import (
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

var moveSeeds = flag.Uint64("move-seeds", 2, "how many random moves TestMoveUnderWrites makes")

// shardRig is a shard of one replica, with the log that it has applied.
type shardRig struct {
	*replicaRig
	log []entry
	now int64
}

func newShardRig(t testing.TB) *shardRig {
	r := &shardRig{replicaRig: newReplica(t), log: []entry{{1, AppendIncarnate(nil, testNode, 1)}}}
	r.apply(r.log)
	r.say(SemanticsCommand, fmt.Sprint(NewestSemantics))
	return r
}

// twoShards returns a first shard with all slots, and a second one that wants them.
func twoShards(t testing.TB) (source, target *shardRig) {
	source, target = newShardRig(t), newShardRig(t)
	source.change(slot.Change{Op: slot.CreateCluster, Shard: 1}, "")
	source.change(slot.Change{Op: slot.AddShard, Shard: 2}, "")
	target.change(slot.Change{Op: slot.JoinCluster, Shard: 2, Table: source.m.Slots()}, "{}")
	target.change(slot.Change{Op: slot.RequestSlots, Slots: slot.Range(0, slot.Count-1)}, "")
	return source, target
}

func (r *shardRig) run(q request) string { return r.runEncoded(q.now, q.append(nil)) }

func (r *shardRig) runEncoded(now int64, body []byte) string {
	number, local := uint64(len(r.log)), &LocalBatch{Ops: []LocalOp{{Kind: OpRequest, Proto: resp.RESP2}}}
	r.now, r.locals = max(r.now, now), map[uint64]*LocalBatch{number: local}
	h := BatchHeader{Node: testNode, Incarnation: 1, Number: number, Now: r.now, Seed: number * seedStep, Count: 1}
	r.log = append(r.log, entry{number + 1, SealBatch(nil, h, body)})
	r.apply(r.log[number:])
	return strings.Join(strings.Fields(string(local.EncodedReplies)), " ")
}

func (r *shardRig) say(args ...string) string { return r.run(request{ops: []op{{args: args}}}) }

// want runs a command, or several with semicolons as a transaction, and compares the beginning of
// the reply.
func (r *shardRig) want(line, want string) {
	r.t.Helper()
	q := request{multi: strings.Contains(line, ";")}
	for part := range strings.SplitSeq(line, ";") {
		q.ops = append(q.ops, op{args: strings.Fields(part)})
	}
	if got := r.run(q); !strings.HasPrefix(got, want) {
		r.t.Errorf("%s = %s, want %s", line, got, want)
	}
}

func (r *shardRig) change(c slot.Change, data string) {
	r.t.Helper()
	if got := r.say(SlotsCommand, string(slot.Encode(c)), data); got != "+OK" {
		r.t.Fatalf("%s = %s", slot.Encode(c), got)
	}
}

// beginImport begins to copy the slot of the tag t.
func (r *shardRig) beginImport(source *shardRig) mvcc.CopyCursor {
	n, rev := slot.Of([]byte("t")), source.m.Space().Store.Revision()
	r.change(slot.Change{Op: slot.BeginImport, Shard: 1, Slots: slot.Range(n, n), Epoch: 1, Revision: rev}, "")
	return mvcc.CopyCursor{Revision: rev}
}

// page copies one page, and reports whether it was the newest.
func (r *shardRig) page(source *shardRig, at *mvcc.CopyCursor) bool {
	p, err := source.m.Space().Store.Copy(*at, mvcc.KeyFilter{DatabaseCount: 16, WantsKey: r.m.Slots().Import.Slots.HasKey})
	if err != nil {
		r.t.Fatal(err)
	}
	for _, piece := range p.EncodedPieces {
		r.change(r.next(slot.ImportPage), string(piece))
	}
	*at = p.NextCursor
	return p.CaughtUp
}

func (r *shardRig) next(op slot.ChangeOp) slot.Change {
	in := r.m.Slots().Import
	return slot.Change{Op: op, Shard: 2, Number: in.Number, Count: in.Pages, Slots: in.Slots, Epoch: in.Epoch, Revision: in.Revision}
}

// contents describes all keys with the tag t.
func (r *shardRig) contents() string {
	var out strings.Builder
	for db := range uint32(worldDatabases) {
		for _, key := range regexp.MustCompile(`\{t\}\w+`).FindAllString(r.ask(0, db, "KEYS", "*"), -1) {
			for _, line := range []string{
				"DUMP %s", "PEXPIRETIME %s", "OBJECT ENCODING %s", "XINFO STREAM %s FULL", "HPEXPIRETIME %s FIELDS 3 m1 m2 m3",
			} {
				line = fmt.Sprintf(line, key)
				fmt.Fprintf(&out, "%d %s = %x\n", db, line, crc32.ChecksumIEEE([]byte(r.ask(0, db, strings.Fields(line)...))))
			}
		}
	}
	return out.String()
}

// write runs random commands, most of them on keys with the tag t.
func (r *shardRig) write(g *grammar, n int) {
	isKey := regexp.MustCompile(`^[hlszkx]\d$`)
	for _, q := range g.log(n) {
		tag := []string{"{t}", "{t}", "{t}", "{u}"}[g.rng.IntN(4)]
		for _, o := range q.ops {
			for i, arg := range o.args {
				if arg == "FLUSHDB" {
					o.args[i] = "DBSIZE"
				} else if len(arg) == 2 && isKey.MatchString(arg) {
					o.args[i] = tag + arg
				}
			}
		}
		r.run(q)
	}
}

// copiedLines are commands that make keys which are hard to copy.
var copiedLines = strings.Split("XADD x0 * F V|XADD x0 * F V|XADD x0 MAXLEN N * F V|XGROUP CREATE x0 g 0 MKSTREAM|XREADGROUP GROUP g F "+
	"STREAMS x0 >|"+
	"XGROUP DELCONSUMER x0 g F|RENAME x0 x1|SETRANGE k7 600000 V|SETRANGE k7 T V|RENAME k7 k8|PEXPIRE k7 90000|LTRIM l7 150 -150|LPOP "+
	"l7|RPUSH l7 V|HDEL h7 (F)*", "|")

const longCollections = "for i=1,1500 do redis.call('RPUSH','{t}l7',i) redis.call('HSET','{t}h7','m'..i,i) end"

// TestReplicateGroupUnderWrites: a group that takes all pages of another one has its keys, also
// when databases are flushed and exchanged meanwhile.
func TestReplicateGroupUnderWrites(t *testing.T) {
	for seed := range *moveSeeds {
		rng := rand.New(rand.NewPCG(seed, 6))
		g := newGrammar(t, rng)
		g.lines = append(g.lines, copiedLines)
		source, target := newShardRig(t), newShardRig(t)
		source.say("EVAL", longCollections, "0")
		source.write(g, 300)
		target.say(FollowCommand, "BEGIN", "source:1")
		target.say(FollowCommand, "COPY", "1")
		at, requests := mvcc.CopyCursor{Revision: source.m.Space().Store.Revision()}, uint64(0)
		for pages := range 30 {
			if source.write(g, rng.IntN(40)); rng.IntN(6) == 0 {
				source.say("SWAPDB", "0", "1")
			} else if rng.IntN(20) == 0 {
				source.say("FLUSHDB")
			}
			for more := true; more; requests++ {
				p, err := source.m.Space().Store.Copy(at, mvcc.KeyFilter{DatabaseCount: 16})
				var ops []MultiCommand
				for _, piece := range p.EncodedPieces {
					ops = append(ops, MultiCommand{Args: [][]byte{[]byte(TakeCommand), []byte("ROWS"), piece}})
				}
				if got := target.runEncoded(source.now, AppendFromSource(nil, 1, requests, requests+1, 0, ops)); err != nil ||
					got != "+OK" {
					t.Fatalf("seed %d, page %d: %v, %s", seed, pages, err, got)
				}
				at, more = p.NextCursor, pages == 29 && !p.CaughtUp
			}
		}
		target.say(FollowCommand, "COPIED", "1", fmt.Sprint(requests), "history", "1", "0")
		if got, want := target.contents(), source.contents(); got != want || want == "" {
			t.Fatalf("seed %d: %s", seed, differs(got, want))
		}
	}
}

// TestMoveUnderWrites checks that the target ends with the keys that the source had at the handoff,
// whatever clients write meanwhile, and whenever it restarts.
func TestMoveUnderWrites(t *testing.T) {
	t.Parallel()
	for seed := range *moveSeeds {
		rng := rand.New(rand.NewPCG(seed, 5))
		g := newGrammar(t, rng)
		g.lines = append(g.lines, copiedLines)
		source, target := twoShards(t)
		source.offloadRand, target.offloadRand = rng, rng
		source.say("EVAL", longCollections, "0")
		source.write(g, 300)
		at := target.beginImport(source)
		for pages := 0; pages < 15; pages++ {
			source.write(g, rng.IntN(60))
			if rng.IntN(8) == 0 {
				if err := target.m.Sync(); err != nil {
					t.Fatal(err)
				}
				target.apply(target.log[target.crash(rng):])
			}
			target.page(source, &at)
		}
		source.write(g, 30)
		want := source.contents()
		source.change(target.next(slot.HandOff), "")
		source.write(g, 30)
		for !target.page(source, &at) {
		}
		target.change(target.next(slot.CommitImport), "")
		if got := target.contents(); got != want || want == "" {
			t.Fatalf("seed %d: %s", seed, differs(got, want))
		}
		target.write(g, 50)
		target.want(fmt.Sprint("COMPACT ", target.m.Space().Store.Revision()), "+OK")
		target.say(command.CompactStep, "100000")
		other := newReplica(t)
		if other.apply(target.log); other.summary() != target.summary() {
			t.Fatalf("seed %d: a replica has %s, and another %s", seed, other.summary(), target.summary())
		}
	}
}

// TestSlotIsCheckedInApply: at each step of a move, a request that a node has let through runs only
// in the shard that serves its slot.
func TestSlotIsCheckedInApply(t *testing.T) {
	source, target := twoShards(t)
	source.want("MSET {t}a 1 {t}b 2", "+OK")
	source.want("SET {t}due 1 PX 5000", "+OK")
	source.want("MSET a 1 b 2", "-CROSSSLOT")
	source.want("SET a 1; SET b 2", "-CROSSSLOT")
	source.want("EVAL redis.call('GET','a')redis.call('GET','b') 0", "-ERR Script attempted to access keys that do not hash")
	source.want("SORT {t}l BY w*", "-ERR BY option of SORT denied")
	source.want("SORT {t}l BY {t}w* GET #", "*0")
	source.want("SWAPDB 0 1", "-ERR this command is not allowed")
	source.want("LEASE GRANT 5000", "-ERR this command is not allowed")
	at := target.beginImport(source)
	target.page(source, &at)
	source.change(target.next(slot.HandOff), "")
	target.now = 6000
	for _, r := range []*shardRig{source, target} {
		r.want("INCR {t}a", "-TRYAGAIN")
		r.want("GET {t}a", "-TRYAGAIN")
		r.want("DBSIZE; INCR {t}a", "-TRYAGAIN")
		r.want("EVAL redis.call('DEL','{t}a') 0", "-ERR Script attempted to access a non local key")
		for _, got := range []string{r.ask(0, 0, "GET", "{t}a"), r.say(command.ExpireKeys, "{t}due")} {
			if !strings.HasPrefix(got, "-TRYAGAIN") {
				t.Errorf("a read, or expiry, between Give and Take = %s", got)
			}
		}
		r.say(SweepCommand, "{t}a")
	}
	source.want("FLUSHALL", "-TRYAGAIN")
	target.want("DBSIZE; KEYS *; RANDOMKEY", "*3 :0 *0 $-1")
	begun, take := target.m.Slots().Import.Revision, target.next(slot.CommitImport)
	take.Time = 100_000
	target.change(take, "")
	target.want("SET {t}a 5 IFREV 1", "$-1")
	target.want("INCR {t}a; DBSIZE", "*2 :2 :2")
	if got := target.ask(begun, 0, "GET", "{t}a"); !strings.HasPrefix(got, "-COMPACTED") || target.m.LogTime() != take.Time {
		t.Errorf("a read from before Take = %s; log time is %d", got, target.m.LogTime())
	}
	source.change(slot.Change{Op: slot.MergeTable, Table: target.m.Slots()}, "")
	source.want("DBSIZE", ":0")
}

func TestFlushEndsCopy(t *testing.T) {
	source, target := twoShards(t)
	source.want("SET {t}a 1", "+OK")
	at := target.beginImport(source)
	target.page(source, &at)
	take := target.next(slot.CommitImport)
	target.want("FLUSHALL", "+OK")
	if got := target.say(SlotsCommand, string(slot.Encode(take)), ""); got == "+OK" {
		t.Error("the target takes slots whose keys it has flushed")
	}
	source.want("FLUSHALL", "+OK")
	if _, err := source.m.Space().Store.Copy(at, mvcc.KeyFilter{DatabaseCount: 16, WantsKey: take.Slots.HasKey}); !errors.Is(err,
		mvcc.ErrRecopy) {
		t.Errorf("a page behind a flush: %v", err)
	}
}

// FuzzRows: no piece stops the target, or changes what its clients see.
func FuzzRows(f *testing.F) {
	source, target := twoShards(f)
	at := target.beginImport(source)
	source.want("SET {t}a 1; ZADD {t}z 1 a; RPUSH {t}l a b; LPOP {t}l; XADD {t}x 1 a b; XDEL {t}x 1; RENAME {t}l {t}m", "*7")
	p, _ := source.m.Space().Store.Copy(at, mvcc.KeyFilter{DatabaseCount: 16, WantsKey: target.m.Slots().Import.Slots.HasKey})
	f.Add(p.EncodedPieces[0])
	f.Fuzz(func(t *testing.T, piece []byte) {
		target.t = t
		target.say(SlotsCommand, string(slot.Encode(target.next(slot.ImportPage))), string(piece))
		target.want("DBSIZE", ":0")
	})
}
