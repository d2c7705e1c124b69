package sm

import (
	"cmp"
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

// scratchRig is a node that handles its requests as package large does, with a threshold of three
// changes.
type scratchRig struct {
	*replicaRig
	log              []entry
	now              int64
	seed             uint64
	messages         string
	runs, stagedKeys int
	smallChangesMax  int // used for scratch stores if it is above three

	job     *BackgroundJob // the last one
	chunks  int
	locks   int
	refusal error                              // error of the last job, if it produced no run
	checks  func(keyspace.ResourceUsage) error // the rig's Monitor; may be nil
}

func newScratchRig(r *replicaRig, lines ...string) *scratchRig {
	f := &scratchRig{replicaRig: r, now: 1000, log: batches(nil, one)}
	r.m.o.HasSubscribers = func() bool { return true }
	r.m.o.OnPubSubMessages = func(list []keyspace.PubSubMessage, _ int) {
		var text []byte
		for _, m := range list {
			text = fmt.Appendf(text, "%s %s\n", m.Channel, m.Payload)
		}
		f.messages += string(text)
	}
	r.apply(f.log)
	f.do(fmt.Sprint(" SEMANTICS ", cmp.Or(r.knows, uint64(NewestSemantics))), " CONFIG notify-keyspace-events KAnm")
	f.do(lines...)
	return f
}

func (r *scratchRig) do(lines ...string) (reply string) {
	for _, line := range lines {
		reply, _ = r.propose(AppendCommand(nil, 0, words(line)), nil)
	}
	return reply
}

func (r *scratchRig) propose(request []byte, large *LargeOpState) (reply string, undone bool) {
	n, local := uint64(len(r.log)), &LocalBatch{Ops: []LocalOp{{Kind: OpRequest, Proto: resp.RESP3, LargeState: large}}}
	r.locals[n] = local
	r.log = append(r.log, entry{
		n + 1, SealBatch(nil, BatchHeader{Node: testNode, Incarnation: 1, Number: n, Now: r.now, Seed: r.seed, Count: 1}, request),
	})
	r.apply(r.log[n:])
	return fullReply(local), local.Ops[0].LargeState != nil && local.Ops[0].LargeState.RolledBack
}

func (r *scratchRig) Check(u keyspace.ResourceUsage) error {
	if r.checks == nil {
		return nil
	}
	return r.checks(u)
}

func (r *scratchRig) FreeMemory() int64 { return 1 << 30 }

// prepare runs a request on a scratch store, with the lock and the copies that it needs, and writes
// its parts. It returns nil after an error, which is in r.refusal.
func (r *scratchRig) prepare(request []byte) *ScratchRun {
	j := &BackgroundJob{ID: uint64(len(r.log)), EncodedRequest: request, Op: LocalOp{Proto: resp.RESP3},
		SmallChangesMax: max(3, r.smallChangesMax)}
	keys, ok := r.m.Plan(j)
	if r.job, r.refusal = j, mvcc.ErrNeedsRealStore; !ok {
		return nil
	}
	r.propose(AppendLockKeys(nil, j.ID, keys), nil)
	attempt := ScratchRunOptions{LogTimeMillis: r.now + 2, RandomSeed: r.seed, Monitor: r} // the clock has gone on since the last entry
	var f *ScratchRun
	for {
		var needs mvcc.NeedsLockError
		if f, r.refusal = r.m.RunOnScratch(j, attempt); errors.As(r.refusal, &needs) {
			if attempt.HasLockedDB {
				needs.DB = mvcc.AllDatabases
			}
			r.propose(AppendLockDatabase(nil, j.ID, needs.DB), nil)
			attempt.HasLockedDB, r.locks = true, r.locks+1
		} else if attempt.MayCopyAnySize = r.refusal == mvcc.ErrCopyTooLarge; !attempt.MayCopyAnySize {
			break
		}
	}
	if f == nil {
		r.propose(AppendAbortJob(nil, j.ID), nil)
		return nil
	}
	r.runs, r.stagedKeys = r.runs+1, r.stagedKeys+len(f.outcome.StagedKeys)
	for part := range f.Parts(50) {
		if r.propose(part, nil); part[0] == requestChunk {
			r.chunks++
		}
	}
	f.Close()
	return f
}

func (r *scratchRig) runInBackground(request []byte, attemptFirst bool) string {
	if attemptFirst {
		if reply, undone := r.propose(append(AppendAttempt(nil, 3, 300), request...), nil); !undone {
			return reply
		}
	}
	f := r.prepare(request)
	if f != nil {
		request = f.ResultRequest
	} else if r.refusal != mvcc.ErrNeedsRealStore {
		return string(r.job.ErrorReply(r.refusal))
	}
	reply, undone := r.propose(request, &LargeOpState{ScratchRun: f})
	if undone {
		r.t.Fatal("a result was refused, though nothing has changed")
	}
	return reply
}

// versions returns the versions of all keys, and which of them the last revision has changed or
// created.
func (r *scratchRig) versions(before uint64) string {
	var text []byte
	view := r.m.Space().Store.View()
	for _, db := range view.Databases() {
		view.Ascend(db.Keyspace, nil, func(it mvcc.Item) bool {
			text = fmt.Appendln(text, db.Database, string(it.Key), it.KeyAttrs, it.Version,
				it.ModRev.Main > before, it.CreateRev.Main > before)
			return true
		})
	}
	return string(text)
}

func (r *scratchRig) stagedKeysLeft() int { return r.m.Space().Store.View().Len(mvcc.StagingSpace) }

// withScripts adds reads and streams to a log, and turns some of its commands into scripts.
func withScripts(rng *rand.Rand, log []request) []request {
	more := strings.Split("XADD x * a 1|XADD x * a 2|XADD x MAXLEN 3 * b 2|XGROUP CREATE x g 0|XREADGROUP GROUP g c COUNT 2 STREAMS x "+
		">|COPY x k0 REPLACE|"+
		"XRANGE x - +|HGETALL h0|LRANGE l0 0 -1|LTRIM l1 130 -1|ZRANGE z0 0 -1|SMEMBERS s0|PTTL k1|PUBLISH news text|"+
		"KEYS *|KEYS k*|DBSIZE|EVAL return(redis.call('SCAN',0,'COUNT',3)) 0|EVAL return(redis.call('RANDOMKEY')) 0|OBJECT ENCODING h0",
		"|")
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

// A request has the same reply, events and effect on a scratch store as in apply. Other members
// reach the same state, whenever they crash or get a snapshot.
func TestLawScratch(t *testing.T) {
	t.Parallel()
	someTypedSeeds(t, 2, func(t *testing.T, rng *rand.Rand, log []request) {
		want, got := newScratchRig(newReplica(t)), newScratchRig(newOffloadingReplica(t, rng))
		for i, q := range withScripts(rng, log) {
			want.now, got.now, want.seed, got.seed, want.messages, got.messages = q.now, q.now, uint64(i), uint64(i), "", ""
			wantBefore, gotBefore := want.m.Space().Store.Revision(), got.m.Space().Store.Revision()
			reply, _ := want.propose(q.append(nil), nil)
			other := got.runInBackground(q.append(nil), rng.IntN(2) == 0)
			reply, other = reply+want.messages+want.versions(wantBefore), other+got.messages+got.versions(gotBefore)
			if i%50 == 49 {
				reply, other = reply+want.probe(0), other+got.probe(0)
			}
			if other != reply || got.stagedKeysLeft() > 0 {
				t.Fatalf("request %d, %.300s: %s; %d drafts are left", i, fmt.Sprint(q.ops), differs(other, reply), got.stagedKeysLeft())
			}
		}
		if got.runs < len(log)/3 || min(got.stagedKeys, got.chunks, got.locks) < 5 {
			t.Errorf("only %d forks, %d drafts, %d chunks and %d locks", got.runs, got.stagedKeys, got.chunks, got.locks)
		}
		member := newOffloadingReplica(t, rng)
		for entries := range slices.Chunk(got.log, 50+rng.IntN(50)) {
			if member.apply(entries); rng.IntN(4) == 0 {
				next := newOffloadingReplica(t, rng)
				member.handTo(next)
				member = next
			} else if at := member.crash(rng); at < entries[len(entries)-1].index {
				member.apply(got.log[at:entries[len(entries)-1].index])
			}
		}
		if member.summary() != got.summary() {
			t.Errorf("another member has %s, want %s", member.summary(), got.summary())
		}
		checkMembersInMemory(t, rng, got.log, got.summary())
	})
}

// A scratch store obeys the group's directives, and a time to live of 0 expires a key at once there
// too.
func TestScratchHasDirectivesAndTime(t *testing.T) {
	for _, c := range [][2]string{
		{" CONFIG hll-sparse-max-bytes 0", "redis.call('PFADD','p','a') return redis.call('STRLEN','p')"},
		{" CONFIG set-max-intset-entries 1", "redis.call('SADD','s',1,2) return 1"},
		{"SET k v", "redis.call('EXPIRE','k',0) return redis.call('LPUSH','k','a')"},
		{"SET k v", "redis.call('PEXPIRE','k',500) return redis.call('PTTL','k')"},
		{"HSET h f v", "return redis.call('HEXPIRE','h',0,'FIELDS',1,'f')"},
	} {
		want, got := newScratchRig(newReplica(t), c[0]), newScratchRig(newReplica(t), c[0])
		script := op{args: []string{"EVAL", c[1], "0"}}
		request := AppendCommand(nil, 0, script.bytes())
		reply, _ := want.propose(request, nil)
		if other := got.runInBackground(request, false); other != reply || got.runs != 1 || got.versions(0) != want.versions(0) {
			t.Errorf("%s = %q on %d forks, want %q\n%swant\n%s", c, other, got.runs, reply, got.versions(0), want.versions(0))
		}
	}
}

// A scratch store finds the cold values of one collection, although another pinned collection has
// none.
func TestScratchReadsColdAndResident(t *testing.T) {
	long := strings.Repeat("x", 2000)
	r := newScratchRig(newReplica(t), "RPUSH cold"+strings.Repeat(" "+long, 10))
	if err := r.m.Sync(); err != nil {
		t.Fatal(err)
	}
	store := r.m.Space().Store
	store.Lock()
	freed := store.Offload(1<<30, 1000)
	store.Unlock()
	r.do("RPUSH warm a")
	r.runInBackground(AppendCommand(nil, 0, words("COPY cold warm REPLACE")), false)
	if got := r.do("LINDEX warm 9"); freed == 0 || r.runs != 1 || !strings.Contains(got, long) {
		t.Errorf("%.20q on %d forks, with %d bytes on disk only", got, r.runs, freed)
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
		r := newScratchRig(newReplica(t), "HSET h a 1 b 2 c 3 d 4", c.before)
		f := r.prepare(AppendCommand(nil, 0, words("COPY h out")))
		r.now += c.later
		r.do(c.between)
		_, undone := r.propose(f.ResultRequest, &LargeOpState{ScratchRun: f})
		if copied := r.do("HLEN out") == ":4\r\n"; undone != c.undone || copied == undone || r.stagedKeysLeft() > 0 {
			t.Errorf("%+v: undone %v, copied %v, %d drafts left", c, undone, copied, r.stagedKeysLeft())
		}
	}
}

func TestResultObeysWatch(t *testing.T) {
	r := newScratchRig(newReplica(t), "SADD s 1 2 3 4")
	f := r.prepare(AppendMulti(nil, []WatchGuard{{Key: []byte("w"), RequiresExactRev: true}}, []MultiCommand{{Args: words("COPY s out")}}))
	r.do("SET w 1")
	if reply, undone := r.propose(f.ResultRequest, &LargeOpState{ScratchRun: f}); undone || reply != "_\r\n" ||
		r.do("EXISTS out") != ":0\r\n" ||
		r.stagedKeysLeft() > 0 {
		t.Errorf("EXEC = %q, undone %v, %d drafts left", reply, undone, r.stagedKeysLeft())
	}
}

func TestStagedKeyOfLostJobExpires(t *testing.T) {
	r := newScratchRig(newReplica(t), "SADD s 1 2 3 4")
	f := r.prepare(AppendCommand(nil, 0, words("COPY s out")))
	if err := r.m.Sync(); err != nil {
		t.Fatal(err)
	}
	r.crash(rand.New(rand.NewPCG(1, 1)))
	r.do(" CLOCK 41000", "SWAPDB 1 2")
	r.propose(AppendLockKeys(nil, r.job.ID, nil), nil)
	if due := r.m.Space().Due(100_999, 10); len(due) > 0 {
		t.Errorf("due while its job lives: %v", due)
	}
	r.do(" CLOCK 101000")
	for _, due := range r.m.Space().Due(101_000, 10) {
		r.propose(AppendCommand(nil, due.DB, append(words(" EXPIRE"), due.Keys...)), nil)
	}
	if r.stagedKeysLeft() > 0 || r.m.Space().ExpiredKeyCount > 0 {
		t.Errorf("%d drafts are left, and %d keys count as expired", r.stagedKeysLeft(), r.m.Space().ExpiredKeyCount)
	}
	if _, undone := r.propose(f.ResultRequest, &LargeOpState{ScratchRun: f}); !undone {
		t.Error("a result without its draft was accepted")
	}
}

func TestScratchKeysMax(t *testing.T) {
	r := newScratchRig(newReplica(t))
	for _, keys := range []int{mvcc.ScratchKeysMax, mvcc.ScratchKeysMax + 1} {
		script := op{args: []string{"EVAL", "for i=1,ARGV[1] do redis.call('INCR',i) end", "0", fmt.Sprint(keys)}}
		r.runInBackground(AppendCommand(nil, 0, script.bytes()), false)
		if want := keys - mvcc.ScratchKeysMax; r.locks != want || r.do("DBSIZE") != fmt.Sprintf(":%d\r\n", keys) {
			t.Errorf("%d keys: %d locks, want %d; DBSIZE = %q", keys, r.locks, want, r.do("DBSIZE"))
		}
	}
}

// Whatever decodes as a result is encoded to the same result again.
func FuzzResult(f *testing.F) {
	encode := func(r *keyspace.ScratchResult) []byte { return appendResult(appendLongHead(nil, r), r) }
	f.Add(encode(&keyspace.ScratchResult{
		ReadSet: []mvcc.ReadSetKey{{Key: []byte("k")}}, UsedLockedDB: true,
		StagedKeys: []keyspace.StagedKeyInfo{{Type: mvcc.List, Len: 3}}, EffectChunkCount: 2,
		ScratchEffects: keyspace.ScratchEffects{
			StoredScripts: [][2]string{{"a", "b"}}, Messages: []keyspace.PubSubMessage{{Sharded: true}},
			Writes: []mvcc.KeyWrite{{Kind: mvcc.WriteNew, Edits: []mvcc.ElementEdit{
				{Kind: mvcc.EditPut, OrderKey: 1 << 63, Name: []byte("n"), DeadlineMillis: 5},
			}}},
		},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := decoder{b: b}
		if r := d.result(true); !d.malformed {
			again := decoder{b: encode(&r)}
			if got := again.result(true); again.malformed || fmt.Sprint(got) != fmt.Sprint(r) {
				t.Errorf("%v, want %v", got, r)
			}
		}
	})
}

func TestDescribeLargeRequest(t *testing.T) {
	r := newScratchRig(newReplica(t), "SADD s 1 2 3 4")
	r.runInBackground(AppendCommand(nil, 0, words("COPY s out")), true)
	const step = "a step of a large request"
	for i, want := range []string{`COPY "s";`, step + ";", step + ";", step + ` "out";`} {
		if got := r.m.Describe(r.log[len(r.log)-4+i].data); !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// A short read of the change feed skips the parts of a staged key, and ends after its elements.
func TestChangesSkipStagedKeys(t *testing.T) {
	r := newScratchRig(newReplica(t), "RPUSH l"+strings.Repeat(" x", 200))
	r.runInBackground(AppendCommand(nil, 0, words("COPY l m")), true)
	r.do("DEL m")
	var reader keyspace.ChangeReader
	got := ""
	_, err := reader.Read(r.m.Space(), mvcc.EndOf(1), 1, 1, func(c *keyspace.FeedEntry) error {
		got += c.OpName + " " + string(c.Key) + ","
		return nil
	})
	if err != nil || got != "create m,"+strings.Repeat("put m,", 200) {
		t.Errorf("changes %.100s, error %v", got, err)
	}
}

// A moving slot includes the elements that have arrived through a staged key meanwhile.
func TestMoveIncludesStagedKeys(t *testing.T) {
	source, target := twoShards(t)
	source.want("XADD {t}x 1 a 1; XADD {t}x 2 a 2; XADD {t}x 3 a 3; XGROUP CREATE {t}x g 0; XREADGROUP GROUP g c STREAMS {t}x >", "*5")
	at := target.beginImport(source)
	r := &scratchRig{replicaRig: source.replicaRig, log: source.log}
	if got := r.runInBackground(AppendCommand(nil, 0, words("COPY {t}x {t}y")), true); got != ":1\r\n" || r.stagedKeys != 1 {
		t.Fatalf("COPY = %q by %d drafts", got, r.stagedKeys)
	}
	for !target.page(source, &at) {
	}
	sizes := func(r *shardRig) [2]int {
		view := r.m.Space().Store.View()
		it, _ := view.Lookup(view.Keyspace(0), []byte("{t}y"))
		return [2]int{view.Collection(it).Len(), view.Collection(it).StreamMeta.Len()}
	}
	if sizes(target) != sizes(source) {
		t.Errorf("entries and side: %v, want %v", sizes(target), sizes(source))
	}
}
