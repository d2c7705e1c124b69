package sm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// keep simulates a script: KEEP key proto command runs the command and stores its reply, and how
// many steps it took.
func keep() []command.Spec {
	return []command.Spec{{Name: "KEEP", Arity: command.AtLeast(4), Write: func(c *command.WriteCall) (resp.Value, error) {
		proto := resp.RESP2
		if c.Is(2, "3") {
			proto = resp.RESP3
		}
		nested := command.ScriptCalls{Table: c.Scripting.CommandTable, Tx: c.Tx}
		reply := nested.Call(c.From(3), proto).Append(nil, proto)
		reply = fmt.Appendf(reply, "%d steps", nested.Work())
		c.Tx.Put(c.At(1), mvcc.KeyAttrs{Type: mvcc.String}, reply)
		return resp.OK(), nil
	}}}
}

// scriptableCommands are those that a script may call, each with the words that it begins with.
func scriptableCommands() (specs []*command.Spec, names [][]string) {
	add := func(s *command.Spec, name ...string) {
		if !s.IsSession() && s.Flags&(command.NoScript|command.Internal) == 0 {
			specs, names = append(specs, s), append(names, name)
		}
	}
	for _, s := range command.NewTable(command.Families()...).List() {
		add(s, s.Name)
		for i := range s.Subcommands {
			add(&s.Subcommands[i], s.Name, s.Subcommands[i].Name)
		}
	}
	return specs, names
}

// keepLog adds to a log n commands whose replies are stored, with arguments by their syntax.
func keepLog(g *grammar, log []request, n int) []request {
	specs, names := scriptableCommands()
	for range n {
		at := g.rng.IntN(len(log))
		i := g.rng.IntN(len(specs))
		args := append([]string{"KEEP", fmt.Sprint("kept", g.rng.IntN(400)), fmt.Sprint(2 + g.rng.IntN(2))},
			anyArgs(g.rng, specs[i], names[i])...)
		for j := range args[3:] {
			if strings.HasPrefix(args[3+j], "key:") {
				args[3+j] = g.word('K')
			}
		}
		log = slices.Insert(log, at, request{now: log[at].now, ops: []op{{db: uint32(g.rng.IntN(worldDatabases)), args: args}}})
	}
	return log
}

// TestLawReplies checks that all replies that a script can see are the same on every replica, since
// a script may store them. It compares a replica that has clients, one that was restarted many
// times, and one that received a snapshot; the last two have cold values.
func TestLawReplies(t *testing.T) {
	t.Parallel()
	eachTypedSeed(t, func(t *testing.T, rng *rand.Rand, log []request) {
		log = keepLog(newGrammar(t, rng), log, 1000)
		plain := newReplicaOf(t, program{commands: keep()})
		entries := batches(log, one)
		for i, e := range entries {
			if i > 0 {
				plain.locals[uint64(i)] = &LocalBatch{Ops: []LocalOp{{Kind: OpRequest, Proto: resp.RESP2}}}
			}
			plain.apply([]entry{e})
		}
		crashed, fromSnapshot := newReplicaOf(t, program{commands: keep()}), newReplicaOf(t, program{commands: keep()})
		for _, r := range []*replicaRig{crashed, fromSnapshot} {
			r.offloadRand = rand.New(rand.NewPCG(rng.Uint64(), 9))
		}
		handed := rng.IntN(len(entries))
		for at, crashes := 0, 0; at < len(entries); {
			n := 1 + rng.IntN(min(len(entries)-at, 10))
			crashed.apply(entries[at : at+n])
			at += n
			if fromSnapshot.m.lastExecutedIndex == 0 && at > handed {
				crashed.handTo(fromSnapshot)
				fromSnapshot.apply(entries[at:])
			}
			switch n := rng.IntN(20); {
			case n == 0:
				if err := crashed.m.Sync(); err != nil {
					t.Fatal(err)
				}
			case n == 1 && crashes < crashesMax:
				at = int(crashed.crash(rng))
				crashes++
			}
		}
		for _, r := range []*replicaRig{crashed, fromSnapshot} {
			if got, want := r.summary(), plain.summary(); got != want {
				t.Errorf("%s, want %s%s", got, want, firstDifferingCommand(r, plain, log))
			}
		}
	})
}

// firstDifferingCommand returns the first command whose reply differs.
func firstDifferingCommand(r, want *replicaRig, log []request) string {
	for db := range uint32(worldDatabases) {
		for i := range 400 {
			key := fmt.Sprint("kept", i)
			if a, b := r.ask(0, db, "GET", key), want.ask(0, db, "GET", key); a != b {
				out := fmt.Sprintf("\n%s in database %d is %.300q, want %.300q; it was stored by one of", key, db, a, b)
				for _, q := range log {
					if q.ops[0].args[0] == "KEEP" && q.ops[0].args[1] == key && q.ops[0].db == db {
						out += fmt.Sprintf("\n%.200q", q.ops[0].args)
					}
				}
				return out
			}
		}
	}
	return ""
}
