package sm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// forkRig is a node that does for its requests what package large does, from three changes on.
type forkRig struct {
	*replicaRig
	log           []entry
	now           int64
	seed          uint64
	said          string
	forks, drafts int
	few           int // for forks, if it is above three

	job     *Job // the last one
	chunks  int
	locks   int
	refusal error                      // of the last job, if it has made no fork
	checks  func(keyspace.Usage) error // the rig's Monitor; may be nil
}

func newForkRig(r *replicaRig, lines ...string) *forkRig {
	f := &forkRig{replicaRig: r, now: 1000, log: batches(nil, one)}
	r.m.o.Listening = func() bool { return true }
	r.m.o.Said = func(list []keyspace.Message, _ int) {
		for _, m := range list {
			f.said += fmt.Sprintf("%s %s\n", m.Channel, m.Payload)
		}
	}
	r.apply(f.log)
	f.do(fmt.Sprint(" SEMANTICS ", NewestSemantics), " CONFIG notify-keyspace-events KAnm")
	f.do(lines...)
	return f
}

func (r *forkRig) do(lines ...string) (reply string) {
	for _, line := range lines {
		reply, _ = r.propose(AppendCommand(nil, 0, words(line)), nil)
	}
	return reply
}

func (r *forkRig) propose(request []byte, large *Large) (reply string, undone bool) {
	n, local := uint64(len(r.log)), &Local{Ops: []LocalOp{{Kind: OpRequest, Proto: resp.RESP3, Large: large}}}
	r.locals[n] = local
	r.log = append(r.log, entry{n + 1, SealBatch(nil, Header{Node: testNode, Incarnation: 1, Number: n, Now: r.now, Seed: r.seed, Count: 1}, request)})
	r.apply(r.log[n:])
	return whole(local), local.Ops[0].Large != nil && local.Ops[0].Large.Undone
}

func (r *forkRig) Check(u keyspace.Usage) error {
	if r.checks == nil {
		return nil
	}
	return r.checks(u)
}

func (r *forkRig) FreeMemory() int64 { return 1 << 30 }

// prepare runs a request on a fork, with the lock and the copies that it needs, and writes its parts.
// It returns nil after an error, which is in r.refusal.
func (r *forkRig) prepare(request []byte) *Fork {
	j := &Job{ID: uint64(len(r.log)), Request: request, Op: LocalOp{Proto: resp.RESP3}, Few: max(3, r.few)}
	keys, ok := r.m.Plan(j)
	if r.job, r.refusal = j, mvcc.ErrNoFork; !ok {
		return nil
	}
	r.propose(AppendHold(nil, j.ID, keys), nil)
	attempt := Attempt{Estimate: r.now + 2, Seed: r.seed, Monitor: r} // the clock has gone on since the last entry
	var f *Fork
	for {
		var needs mvcc.NeedsLockError
		if f, r.refusal = r.m.Fork(j, attempt); errors.As(r.refusal, &needs) {
			if attempt.Locked {
				needs.DB = mvcc.AllDatabases
			}
			r.propose(AppendLock(nil, j.ID, needs.DB), nil)
			attempt.Locked, r.locks = true, r.locks+1
		} else if attempt.CopyAll = r.refusal == mvcc.ErrCopyTooLarge; !attempt.CopyAll {
			break
		}
	}
	if f == nil {
		r.propose(AppendGiveUp(nil, j.ID), nil)
		return nil
	}
	r.forks, r.drafts = r.forks+1, r.drafts+len(f.outcome.Drafts)
	for part := range f.Parts(50) {
		if r.propose(part, nil); part[0] == requestChunk {
			r.chunks++
		}
	}
	f.Close()
	return f
}

func (r *forkRig) beside(request []byte, trial bool) string {
	if trial {
		if reply, undone := r.propose(append(AppendTrial(nil, 3, 300), request...), nil); !undone {
			return reply
		}
	}
	f := r.prepare(request)
	if f != nil {
		request = f.Result
	} else if r.refusal != mvcc.ErrNoFork {
		return string(r.job.ErrorReply(r.refusal))
	}
	reply, undone := r.propose(request, &Large{Fork: f})
	if undone {
		r.t.Fatal("a result was refused, though nothing has changed")
	}
	return reply
}

// versions returns the versions of all keys, and which of them the last revision has changed or created.
func (r *forkRig) versions(before uint64) (text string) {
	view := r.m.Space().Store.View()
	for _, db := range view.Databases() {
		view.Ascend(db.Keyspace, nil, func(it mvcc.Item) bool {
			text += fmt.Sprintln(db.Database, string(it.Key), it.Attr, it.Version, it.Mod.Main > before, it.Create.Main > before)
			return true
		})
	}
	return text
}

func (r *forkRig) draftsLeft() int { return r.m.Space().Store.View().Len(mvcc.DraftSpace) }

// withScripts adds reads and streams to a log, and turns some of its commands into scripts.
func withScripts(rng *rand.Rand, log []request) []request {
	more := strings.Split("XADD x * a 1|XADD x * a 2|XADD x MAXLEN 3 * b 2|XGROUP CREATE x g 0|XREADGROUP GROUP g c COUNT 2 STREAMS x >|COPY x k0 REPLACE|"+
		"XRANGE x - +|HGETALL h0|LRANGE l0 0 -1|LTRIM l1 130 -1|ZRANGE z0 0 -1|SMEMBERS s0|PTTL k1|PUBLISH news text|"+
		"KEYS *|KEYS k*|DBSIZE|EVAL return(redis.call('SCAN',0,'COUNT',3)) 0|EVAL return(redis.call('RANDOMKEY')) 0|OBJECT ENCODING h0", "|")
	for i := range log {
		q := &log[i]
		for q.multi && rng.IntN(3) > 0 {
			q.ops = append(q.ops, op{args: strings.Fields(more[rng.IntN(len(more))])})
		}
		for j := range q.ops {
			if o := &q.ops[j]; o.args[0][0] != ' ' && o.args[0] != "EVAL" && rng.IntN(4) == 0 {
				o.args = append([]string{"EVAL", "redis.pcall(unpack(ARGV)) return redis.call(unpack(ARGV))", "0"}, o.args...)
			}
		}
	}
	return log
}

// A request has the same reply, events and effect on a fork as in apply. Other members come to the same state, whenever they crash or get a
// snapshot.
func TestLawForks(t *testing.T) {
	someTypedSeeds(t, 2, func(t *testing.T, rng *rand.Rand, log []request) {
		want, got := newForkRig(newReplica(t)), newForkRig(newCoolReplica(t, rng))
		for i, q := range withScripts(rng, log) {
			want.now, got.now, want.seed, got.seed, want.said, got.said = q.now, q.now, uint64(i), uint64(i), "", ""
			wantBefore, gotBefore := want.m.Space().Store.Revision(), got.m.Space().Store.Revision()
			reply, _ := want.propose(q.append(nil), nil)
			other := got.beside(q.append(nil), rng.IntN(2) == 0)
			reply, other = reply+want.said+want.versions(wantBefore), other+got.said+got.versions(gotBefore)
			if i%50 == 49 {
				reply, other = reply+want.probe(0), other+got.probe(0)
			}
			if other != reply || got.draftsLeft() > 0 {
				t.Fatalf("request %d, %.300s: %s; %d drafts are left", i, fmt.Sprint(q.ops), differs(other, reply), got.draftsLeft())
			}
		}
		if got.forks < len(log)/3 || min(got.drafts, got.chunks, got.locks) < 5 {
			t.Errorf("only %d forks, %d drafts, %d chunks and %d locks", got.forks, got.drafts, got.chunks, got.locks)
		}
		member := newCoolReplica(t, rng)
		for entries := range slices.Chunk(got.log, 50+rng.IntN(50)) {
			if member.apply(entries); rng.IntN(4) == 0 {
				next := newCoolReplica(t, rng)
				member.handTo(next)
				member = next
			} else if at := member.crash(rng); at < entries[len(entries)-1].index {
				member.apply(got.log[at:entries[len(entries)-1].index])
			}
		}
		if member.summary() != got.summary() {
			t.Errorf("another member has %s, want %s", member.summary(), got.summary())
		}
	})
}

// A fork obeys the group's directives, and a time to live of 0 ends a key at once there too.
func TestForkHasDirectivesAndTime(t *testing.T) {
	for _, c := range [][2]string{
		{" CONFIG hll-sparse-max-bytes 0", "redis.call('PFADD','p','a') return redis.call('STRLEN','p')"},
		{" CONFIG set-max-intset-entries 1", "redis.call('SADD','s',1,2) return 1"},
		{"SET k v", "redis.call('EXPIRE','k',0) return redis.call('LPUSH','k','a')"},
		{"SET k v", "redis.call('PEXPIRE','k',500) return redis.call('PTTL','k')"},
		{"HSET h f v", "return redis.call('HEXPIRE','h',0,'FIELDS',1,'f')"},
	} {
		want, got := newForkRig(newReplica(t), c[0]), newForkRig(newReplica(t), c[0])
		script := op{args: []string{"EVAL", c[1], "0"}}
		request := AppendCommand(nil, 0, script.bytes())
		reply, _ := want.propose(request, nil)
		if other := got.beside(request, false); other != reply || got.forks != 1 || got.versions(0) != want.versions(0) {
			t.Errorf("%s = %q on %d forks, want %q\n%swant\n%s", c, other, got.forks, reply, got.versions(0), want.versions(0))
		}
	}
}

// A fork finds the values on disk of one collection, though another that it holds has none.
func TestForkReadsColdBesideWarm(t *testing.T) {
	long := strings.Repeat("x", 2000)
	r := newForkRig(newReplica(t), "RPUSH cold"+strings.Repeat(" "+long, 10))
	if err := r.m.Sync(); err != nil {
		t.Fatal(err)
	}
	store := r.m.Space().Store
	store.Lock()
	freed := store.Cool(1<<30, 1000)
	store.Unlock()
	r.do("RPUSH warm a")
	r.beside(AppendCommand(nil, 0, words("COPY cold warm REPLACE")), false)
	if got := r.do("LINDEX warm 9"); freed == 0 || r.forks != 1 || !strings.Contains(got, long) {
		t.Errorf("%.20q on %d forks, with %d bytes on disk only", got, r.forks, freed)
	}
}

func TestResultNeedsWhatItRead(t *testing.T) {
	for _, c := range []struct {
		before, between string
		later           int64
		undone          bool
	}{
		{"SET x 1", "SET other 1", 10, false},
		{"SET x 1", "HSET h a 2", 0, true},
		{"SET x 1", "SET out 1", 0, true},
		{"SET x 1", "FLUSHALL", 0, true},
		{"SET x 1", "SWAPDB 0 1", 0, true},
		{"SET x 1", " CONFIG hash-max-listpack-entries 1", 0, true},
		{"PEXPIRE h 10", " TICK", 9, false},
		{"PEXPIRE h 10", " TICK", 10, true},
		{"HPEXPIRE h 10 FIELDS 1 a", " TICK", 9, false},
		{"HPEXPIRE h 10 FIELDS 1 a", " TICK", 10, true},
	} {
		r := newForkRig(newReplica(t), "HSET h a 1 b 2 c 3 d 4", c.before)
		f := r.prepare(AppendCommand(nil, 0, words("COPY h out")))
		r.now += c.later
		r.do(c.between)
		_, undone := r.propose(f.Result, &Large{Fork: f})
		if copied := r.do("HLEN out") == ":4\r\n"; undone != c.undone || copied == undone || r.draftsLeft() > 0 {
			t.Errorf("%+v: undone %v, copied %v, %d drafts left", c, undone, copied, r.draftsLeft())
		}
	}
}

func TestResultObeysWatch(t *testing.T) {
	r := newForkRig(newReplica(t), "SADD s 1 2 3 4")
	f := r.prepare(AppendMulti(nil, []Guard{{Key: []byte("w"), Exact: true}}, []Op{{Args: words("COPY s out")}}))
	r.do("SET w 1")
	if reply, undone := r.propose(f.Result, &Large{Fork: f}); undone || reply != "_\r\n" || r.do("EXISTS out") != ":0\r\n" || r.draftsLeft() > 0 {
		t.Errorf("EXEC = %q, undone %v, %d drafts left", reply, undone, r.draftsLeft())
	}
}

func TestDraftOfLostJobExpires(t *testing.T) {
	r := newForkRig(newReplica(t), "SADD s 1 2 3 4")
	f := r.prepare(AppendCommand(nil, 0, words("COPY s out")))
	if err := r.m.Sync(); err != nil {
		t.Fatal(err)
	}
	r.crash(rand.New(rand.NewPCG(1, 1)))
	r.do(" CLOCK 41000", "SWAPDB 1 2")
	r.propose(AppendHold(nil, r.job.ID, nil), nil)
	if due := r.m.Space().Due(100_999, 10); len(due) > 0 {
		t.Errorf("due while its job lives: %v", due)
	}
	r.do(" CLOCK 101000")
	for _, due := range r.m.Space().Due(101_000, 10) {
		r.propose(AppendCommand(nil, due.DB, append(words(" EXPIRE"), due.Keys...)), nil)
	}
	if r.draftsLeft() > 0 || r.m.Space().Expired > 0 {
		t.Errorf("%d drafts are left, and %d keys count as expired", r.draftsLeft(), r.m.Space().Expired)
	}
	if _, undone := r.propose(f.Result, &Large{Fork: f}); !undone {
		t.Error("a result without its draft was accepted")
	}
}

func TestForkKeysMax(t *testing.T) {
	r := newForkRig(newReplica(t))
	for _, keys := range []int{mvcc.ForkKeysMax, mvcc.ForkKeysMax + 1} {
		script := op{args: []string{"EVAL", "for i=1,ARGV[1] do redis.call('INCR',i) end", "0", fmt.Sprint(keys)}}
		r.beside(AppendCommand(nil, 0, script.bytes()), false)
		if want := keys - mvcc.ForkKeysMax; r.locks != want || r.do("DBSIZE") != fmt.Sprintf(":%d\r\n", keys) {
			t.Errorf("%d keys: %d locks, want %d; DBSIZE = %q", keys, r.locks, want, r.do("DBSIZE"))
		}
	}
}

// Whatever decodes as a result is encoded to the same result again.
func FuzzResult(f *testing.F) {
	encode := func(r *keyspace.Result) []byte { return appendResult(appendLongHead(nil, r), r) }
	f.Add(encode(&keyspace.Result{
		Seen: []mvcc.Seen{{Key: []byte("k")}}, Locked: true, Drafts: []keyspace.DraftShape{{Type: mvcc.List, Len: 3}}, Chunks: 2,
		Effects: keyspace.Effects{
			Scripts: [][2]string{{"a", "b"}}, Messages: []keyspace.Message{{Sharded: true}},
			Writes: []mvcc.Write{{Kind: mvcc.WriteNew, Edits: []mvcc.Edit{{Kind: mvcc.EditPut, Major: 1 << 63, Name: []byte("n"), Deadline: 5}}}},
		},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := decoder{b: b}
		if r := d.result(true); !d.bad {
			again := decoder{b: encode(&r)}
			if got := again.result(true); again.bad || fmt.Sprint(got) != fmt.Sprint(r) {
				t.Errorf("%v, want %v", got, r)
			}
		}
	})
}

func TestDescribeLargeRequest(t *testing.T) {
	r := newForkRig(newReplica(t), "SADD s 1 2 3 4")
	r.beside(AppendCommand(nil, 0, words("COPY s out")), true)
	const step = "a step of a large request"
	for i, want := range []string{`COPY "s";`, step + ";", step + ";", step + ` "out";`} {
		if got := r.m.Describe(r.log[len(r.log)-4+i].data); !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// A short read of the log of changes passes over the parts of a draft, and ends behind its elements.
func TestChangesPassOverDrafts(t *testing.T) {
	r := newForkRig(newReplica(t), "RPUSH l"+strings.Repeat(" x", 200))
	r.beside(AppendCommand(nil, 0, words("COPY l m")), true)
	r.do("DEL m")
	var reader keyspace.ChangeReader
	got := ""
	_, err := reader.Read(r.m.Space(), mvcc.EndOf(1), 1, 1, func(c *keyspace.Change) error {
		got += c.Op + " " + string(c.Key) + ","
		return nil
	})
	if err != nil || got != "create m,"+strings.Repeat("put m,", 200) {
		t.Errorf("changes %.100s, error %v", got, err)
	}
}

// A slot that moves takes along what a draft has brought meanwhile.
func TestMoveTakesDrafts(t *testing.T) {
	source, target := twoShards(t)
	source.want("XADD {t}x 1 a 1; XADD {t}x 2 a 2; XADD {t}x 3 a 3; XGROUP CREATE {t}x g 0; XREADGROUP GROUP g c STREAMS {t}x >", "*5")
	at := target.come(source)
	r := &forkRig{replicaRig: source.replicaRig, log: source.log}
	if got := r.beside(AppendCommand(nil, 0, words("COPY {t}x {t}y")), true); got != ":1\r\n" || r.drafts != 1 {
		t.Fatalf("COPY = %q by %d drafts", got, r.drafts)
	}
	for !target.page(source, &at) {
	}
	sizes := func(r *shardRig) [2]int {
		view := r.m.Space().Store.View()
		it, _ := view.Lookup(view.Keyspace(0), []byte("{t}y"))
		return [2]int{view.Collection(it).Len(), view.Collection(it).Side.Len()}
	}
	if sizes(target) != sizes(source) {
		t.Errorf("entries and side: %v, want %v", sizes(target), sizes(source))
	}
}
