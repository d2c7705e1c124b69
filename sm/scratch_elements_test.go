package sm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

// counting repeats a text with the numbers from..to in place of #.
func counting(text string, from, to int) string {
	var b strings.Builder
	for i := from; i <= to; i++ {
		b.WriteString(strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return b.String()
}

// The shortcuts that a scratch store takes for large collections give the same results as apply: in
// the same request, afterwards, and after a restart.
func TestLargeCollectionsOnScratch(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 300)
	fill := append(strings.Split(counting("XADD x #-1 f #|", 1, 299)+"XADD x 300-1 f "+long, "|"),
		"XGROUP CREATE x new 0", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >",
		"ZADD z -0 zero 7 "+long+counting(" 1# m#", 1, 1500), "RPUSH l "+long+counting(" i#", 1, 25_000),
		"HSET h"+counting(" f# #", 1, 4200),
		"HPEXPIRE h 5000 FIELDS 2 f1 f2")
	looks := strings.Split("XINFO STREAM x FULL COUNT 0|XINFO STREAM y FULL COUNT 0|XPENDING x g|ZRANGE z 0 -1 WITHSCORES|ZSCAN z 0 "+
		"COUNT 9999|"+
		"ZSCAN y 0 COUNT 9999|ZRANGE y 0 -1|LRANGE l 0 -1|LRANGE y 0 -1|HGETALL y|HPTTL y FIELDS 2 f1 f3", "|")
	for _, block := range []string{
		"ZREMRANGEBYRANK z 100 1200", "ZPOPMAX z 900; ZSCORE z m1; ZADD z 3 m2; ZPOPMIN z 400; ZRANK z m500", "ZPOPMIN z 9999",
		"ZRANGESTORE z z 1 -1 REV; ZINCRBY z 1 m9", "ZUNIONSTORE y 1 z WEIGHTS -1; ZREMRANGEBYSCORE y -inf -200; COPY y z REPLACE",
		"COPY z y; ZREM y m1 " + long, "COPY h y; HDEL y f2", "COPY l y; LSET y 0 a; LINSERT y AFTER i9 b", "COPY x y; XACK y g 5-1",
		"LPOP l 10000", "RPOP l 10001; LPOP l 10002; LLEN l", "BLMPOP 0 1 l RIGHT COUNT 99999", "SORT l ALPHA STORE l",
		"XACK x g" + counting(" #-1", 20, 250), "XREADGROUP GROUP new c STREAMS x >; XPENDING x new; XDEL x 7-1; XADD x 400-1 f 1",
		"XAUTOCLAIM x g d 0 0 COUNT 200", "XGROUP DELCONSUMER x g c", "XGROUP DESTROY x g", "XDEL x" + counting(" #-1", 20, 250),
	} {
		t.Run(fmt.Sprintf("%.25s", block), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, uint64(len(block))))
			want, got := newScratchRig(newReplica(t), fill...), newScratchRig(newOffloadingReplica(t, rng), fill...)
			var ops []MultiCommand
			for line := range strings.SplitSeq(block, "; ") {
				ops = append(ops, MultiCommand{Args: words(line)})
			}
			request := AppendMulti(nil, nil, ops)
			if len(ops) == 1 {
				request = AppendCommand(nil, 0, ops[0].Args)
			}
			wantBefore, gotBefore := want.m.Space().Store.Revision(), got.m.Space().Store.Revision()
			reply, _ := want.propose(request, nil)
			got.smallChangesMax = 50
			if other := got.runInBackground(request, false); other != reply || got.runs != 1 || got.messages != want.messages {
				t.Fatalf("%.200q after %d runs, want %.200q", other, got.runs, reply)
			}
			for range 2 {
				if a, b := got.versions(gotBefore), want.versions(wantBefore); a != b {
					t.Errorf("versions: %s", differs(a, b))
				}
				for _, look := range looks {
					if a, b := got.ask(0, 0, strings.Fields(look)...), want.ask(0, 0, strings.Fields(look)...); a != b {
						t.Errorf("%s: %s", look, differs(a, b))
					}
				}
				if err := got.m.Sync(); err != nil {
					t.Fatal(err)
				}
				got.crash(rng)
			}
		})
	}
}

// A long pop is one change only from its semantics version on, and has the same reply.
func TestLongPopIsOneChange(t *testing.T) {
	for version, want := range map[keyspace.SemanticsVersion]int{
		keyspace.SemanticsOfLongPops - 1: 10_000, keyspace.SemanticsOfLongPops: 1,
	} {
		r := &scratchRig{replicaRig: newReplica(t), now: 1000, log: batches(nil, one)}
		r.apply(r.log)
		r.do(fmt.Sprint(" SEMANTICS ", version), "RPUSH l"+counting(" #", 10_000, 29_999))
		before := r.m.Space().Store.History().VersionCount
		if got := r.do("LPOP l 10000"); got != "*10000\r\n"+counting("$5\r\n#\r\n", 10_000, 19_999) {
			t.Errorf("version %d: LPOP = %.50q", version, got)
		}
		view := r.m.Space().Store.View()
		if it, _ := view.Lookup(view.Keyspace(0), []byte("l")); int(it.Version) != 1+before+want {
			t.Errorf("version %d: the key has version %d, want %d changes more than %d", version, it.Version, want, 1+before)
		}
	}
}

// A pop of a whole large key is one change, but it is much work.
func TestAttemptEndsAtLongPop(t *testing.T) {
	r := newScratchRig(newReplica(t), "SADD s"+counting(" #", 1, 9), "ZADD z"+counting(" # #", 1, 9))
	for _, line := range []string{"SPOP s 9", "ZPOPMIN z 9", "ZPOPMAX z 99"} {
		if _, undone := r.propose(AppendCommand(AppendAttempt(nil, 3, 0), 0, words(line)), nil); !undone {
			t.Errorf("%s has run in apply", line)
		}
	}
}

// fullReply returns the reply to a request that has no deferred reads.
func fullReply(l *LocalBatch) string {
	if long := l.Ops[0].LongReply; long != nil {
		return string(bytes.Join(long.Pieces, nil)) + string(l.EncodedReplies)
	}
	return string(l.EncodedReplies)
}

// A long reply to a pop is encoded at once, and is what its values would give.
func TestLongRepliesOfPops(t *testing.T) {
	r := newScratchRig(newReplica(t), "ZADD z"+counting(" # m#", 1000, 3999), "SADD s"+counting(" m#", 1000, 1999))
	pairs := func(from int) string { return "*1000\r\n" + counting("*2\r\n$5\r\nm#\r\n,#\r\n", from, from+999) }
	if got := r.do("ZPOPMIN z 1000"); got != pairs(1000) {
		t.Errorf("ZPOPMIN = %.60q", got)
	}
	if got := r.do("ZMPOP 1 z MIN COUNT 1000"); got != "*2\r\n$1\r\nz\r\n"+pairs(2000) {
		t.Errorf("ZMPOP = %.60q", got)
	}
	if got := r.do("SPOP s 1000"); !strings.HasPrefix(got, "~1000\r\n") || strings.Count(got, "$5\r\nm1") != 1000 {
		t.Errorf("SPOP = %.60q", got)
	}
}
