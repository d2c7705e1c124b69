package sm

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// replicaGroup is a group that copies all keys of another one.
type replicaGroup struct {
	*shardRig
	source   *shardRig
	at       mvcc.CopyCursor
	requests uint64
	bytes    int // of all pieces so far
}

func startCopy(target, source *shardRig) *replicaGroup {
	target.say(FollowCommand, "BEGIN", "source:1")
	target.say(FollowCommand, "COPY", "1")
	return &replicaGroup{shardRig: target, source: source, at: mvcc.CopyCursor{Revision: source.m.Space().Store.Revision()}}
}

// takePage copies the next page.
func (r *replicaGroup) takePage() mvcc.CopyPage {
	r.t.Helper()
	p, err := r.source.m.Space().Store.Copy(r.at, mvcc.KeyFilter{DatabaseCount: 16})
	var ops []MultiCommand
	for _, piece := range p.EncodedPieces {
		ops, r.bytes = append(ops, MultiCommand{Args: [][]byte{[]byte(TakeCommand), []byte("ROWS"), piece}}), r.bytes+len(piece)
	}
	if got := r.runEncoded(r.source.now, AppendFromSource(nil, 1, r.requests, r.requests+1, 0, ops)); err != nil || got != "+OK" {
		r.t.Fatalf("page %d: %v, %s", r.requests, err, got)
	}
	r.at, r.requests = p.NextCursor, r.requests+1
	return p
}

// promote finishes the copy and stops replication.
func (r *replicaGroup) promote() {
	r.t.Helper()
	for !r.takePage().CaughtUp {
	}
	r.say(FollowCommand, "COPIED", "1", fmt.Sprint(r.requests), "history", "1", "0")
	r.say(FollowCommand, "END")
}

// breaksWatch reports whether a command fails a transaction that watches the key.
func (r *shardRig) breaksWatch(key, line string) bool {
	view := r.m.View(0, r.now, true)
	guard := view.Guard([]byte(key))
	r.say(strings.Fields(line)...)
	return r.runEncoded(r.now, AppendMulti(nil, []WatchGuard{guard}, nil)) == "*-1"
}

// TestWatchOfCopiedStream: the head of a trimmed stream has a revision, which is far ahead in the
// source. That must not hide changes, even if an older release has made the copy.
func TestWatchOfCopiedStream(t *testing.T) {
	for _, copiedAt := range []keyspace.SemanticsVersion{keyspace.SemanticsOfLongPops, keyspace.SemanticsOfRelease4} {
		source, target := newShardRig(t), &shardRig{replicaRig: newReplica(t), log: []entry{{1, AppendIncarnate(nil, testNode, 1)}}}
		target.apply(target.log)
		target.say(SemanticsCommand, fmt.Sprint(uint64(copiedAt)))
		for range 50 {
			source.say("XADD", "s", "MAXLEN", "3", "*", "f", "v")
		}
		startCopy(target, source).promote()
		target.say(SemanticsCommand, fmt.Sprint(NewestSemantics))
		for _, c := range []struct {
			line   string
			breaks bool
		}{{"XGROUP CREATE s g 0", false}, {"XADD s * f v", true}, {"XTRIM s MAXLEN 2", true}, {"XSETID s 99999999999999-0", false}} {
			if got := target.breaksWatch("s", c.line); got != c.breaks {
				t.Errorf("copied at version %d: %s breaks a WATCH: %t", copiedAt, c.line, got)
			}
		}
	}
}

// TestCopyLeavesOutGaps: a string arrives whole wherever its zeros are, and these are not sent.
func TestCopyLeavesOutGaps(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 7))
	source := newShardRig(t)
	write := func(keys ...string) {
		for _, key := range keys {
			for range 1 + rng.IntN(4) {
				offset := 4096*(300+rng.IntN(1000)) + rng.IntN(3) - 1
				source.say("SETRANGE", key, strconv.Itoa(offset), []string{"\x00", "x", "xy", strings.Repeat("z", 5000)}[rng.IntN(4)])
			}
		}
	}
	write("{t}a", "{t}b", "{t}c", "{t}d", "{t}e")
	target := startCopy(newShardRig(t), source)
	write("{t}a", "{t}f")
	source.say("COPY", "{t}b", "{t}g")
	source.say("SET", "{t}h", strings.Repeat("\x00", 1<<20))
	if target.promote(); target.bytes > 1<<20 {
		t.Errorf("the copy took %d bytes", target.bytes)
	}
	source.say("SETRANGE", "{t}i", "0", strings.Repeat("z", 600_000))
	source.say("SETRANGE", "{t}i", "1000", strings.Repeat("\x00", 280_000))
	target = startCopy(newShardRig(t), source)
	source.say("SETRANGE", "{t}i", "300000", strings.Repeat("\x00", 280_000)) // zeros that replace other bytes are no gap
	target.promote()
	if got, want := target.contents(), source.contents(); got != want {
		t.Error(differs(got, want))
	}
}

func TestCopyKeepsOrderOfFields(t *testing.T) {
	source := newShardRig(t)
	for i := range 200 {
		source.say("HSET", "h", strconv.Itoa(i), "v")
	}
	target := startCopy(newShardRig(t), source)
	source.say("HSET", "h", "7", "w", "new", "v")
	target.promote()
	if got, want := target.ask(0, 0, "HKEYS", "h"), source.ask(0, 0, "HKEYS", "h"); got != want {
		t.Errorf("HKEYS = %.80q, want %.80q", got, want)
	}
}
